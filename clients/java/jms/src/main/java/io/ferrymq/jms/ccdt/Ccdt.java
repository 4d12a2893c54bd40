package io.ferrymq.jms.ccdt;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.security.SecureRandom;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A table that is read again before each connect. If that fails, the last good copy stays in use. Thread-safe. */
public final class Ccdt {
    private static final Logger LOG = LoggerFactory.getLogger(Ccdt.class);
    private static final int WARNINGS_MAX = 20;
    private static final long DOWNLOAD_INTERVAL = TimeUnit.SECONDS.toNanos(5);
    /** With a copy in hand, a slow web server delays a failover by no more than this. */
    private static final long DOWNLOAD_WAIT_MS = 200;

    /** Null for a list of addresses. */
    private final Source location;
    private final List<Channel> fixed;
    private final AtomicLong downloadedAt = new AtomicLong(System.nanoTime());
    private final AtomicBoolean isDownloading = new AtomicBoolean();
    private volatile Selection selection;
    private byte[] data;
    private String lastFault = "";

    /** Where a table is read from. Errors show its {@code toString()}. */
    public interface Source {
        byte[] read() throws IOException, CcdtException;
    }

    private Ccdt(Source location, List<Channel> fixed) {
        this.location = location;
        this.fixed = fixed;
    }

    /** The table at a path or URL. */
    public static Ccdt at(String location) throws CcdtException {
        return new Ccdt(Location.parse(location), List.of());
    }

    public static Ccdt at(Source source) {
        return new Ccdt(source, List.of());
    }

    /** One channel at the addresses of a CONNAME. Without {@code tls} it uses plain text if all of them are on this machine. */
    public static Ccdt of(String channel, String connectionNames, boolean tls) throws CcdtException {
        List<Address> addresses = Address.parseAll(connectionNames);
        if (addresses.isEmpty() || !addresses.stream().allMatch(Address::isValid)) {
            throw new CcdtException("invalid connName '" + connectionNames + "'; use host(port)[,host(port)]");
        }
        if (channel == null || !channel.matches(Channel.NAME_PATTERN)) {
            throw new CcdtException("connName needs a channel of 1 to 20 letters, digits or . _ / %; set one such as APP.SVRCONN");
        }
        return of(channel, addresses, tls || !addresses.stream().allMatch(Address::isLoopback));
    }

    private static Ccdt of(String channel, List<Address> addresses, boolean tls) {
        return new Ccdt(null, List.of(new Channel(0, channel, addresses, "", 0, true, "yes", tls ? "ANY" : "", "", "", 0, "")));
    }

    /** What MQSERVER, MQCCDTURL, or MQCHLLIB and MQCHLTAB name. {@code tls} applies to MQSERVER. */
    public static Ccdt of(Map<String, String> environment, boolean tls) throws CcdtException {
        String server = environment.getOrDefault("MQSERVER", "").strip();
        if (server.isEmpty()) {
            return new Ccdt(Location.of(environment), List.of());
        }
        Matcher parts = Pattern.compile("(" + Channel.NAME_PATTERN + ")/(?i:TCP)/(.+)").matcher(server);
        List<Address> addresses = parts.matches() ? Address.parseAll(parts.group(2)) : List.of();
        if (addresses.isEmpty() || !addresses.stream().allMatch(Address::isValid)) {
            throw new CcdtException("invalid MQSERVER '" + server + "'; use CHANNEL/TCP/host(port)[,host(port)]");
        }
        return of(parts.group(1), addresses, tls);
    }

    /** The name that the queue manager must have; none for a group. */
    public static Optional<String> requiredName(String queueManager) {
        return Optional.of(queueManager.strip()).filter(name -> !name.isEmpty() && !name.startsWith("*"));
    }

    /** The entries for a name or a group, in the order in which to try them. */
    public List<Channel> order(String queueManager) throws CcdtException {
        if (location == null) {
            return fixed;
        }
        try {
            if (selection == null) {
                load();
            } else if (location instanceof Location place && place.file() != null) {
                reload();
            } else if (System.nanoTime() - downloadedAt.get() > DOWNLOAD_INTERVAL && !isDownloading.getAndSet(true)) {
                download();
            }
            return selection.order(queueManager);
        } catch (CcdtException fault) {
            throw new CcdtException(Integer.parseInt(fault.getErrorCode()), fault.getErrorCode() + ": " + location + ": " + fault.getMessage(), fault);
        }
    }

    /** With affinity {@code preferred}, the entry moves to the end. */
    public void reportFailure(Channel channel) {
        if (selection != null) {
            selection.reportFailure(channel);
        }
    }

    private void download() {
        Thread thread = new Thread(() -> {
            try {
                reload();
            } finally {
                downloadedAt.set(System.nanoTime());
                isDownloading.set(false);
            }
        }, "FerryMQ CCDT download");
        thread.setDaemon(true);
        thread.start();
        try {
            thread.join(DOWNLOAD_WAIT_MS);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private synchronized void reload() {
        try {
            load();
            lastFault = "";
        } catch (CcdtException fault) {
            if (!lastFault.equals(fault.getMessage())) {
                lastFault = fault.getMessage();
                LOG.warn("{}: using the last good copy: {}", location, lastFault);
            }
        }
    }

    private synchronized void load() throws CcdtException {
        byte[] read;
        try {
            read = location.read();
        } catch (IOException failure) {
            throw new CcdtException(2278, "cannot read the table: " + failure, failure);
        }
        if (!Arrays.equals(read, data)) {
            Table table = new Table(read);
            table.warnings().stream().limit(WARNINGS_MAX).forEach(warning -> LOG.warn("{}: {}", location, warning));
            selection = new Selection(table.channels(), hostName(), new SecureRandom().nextLong());
            data = read;
        }
    }

    /** The name of this machine or pod. */
    public static String hostName() {
        try {
            return InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException unresolved) {
            // Its text begins with the name.
            return unresolved.getMessage().split(":")[0];
        }
    }
}
