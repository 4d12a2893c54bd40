package io.ferrymq.jms.ccdt;

import java.net.URI;
import java.net.URISyntaxException;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Where a node listens. */
public record Address(String host, int port) {
    static final int DEFAULT_PORT = 1414;
    static final int PORT_MAX = 65_535;

    private static final int HOST_LENGTH_MAX = 255;
    private static final Pattern WITH_PORT = Pattern.compile("([^(]*)\\(\\s*\\+?0*([0-9]{1,5})\\s*\\)");
    private static final Pattern NAME = Pattern.compile("[\\w-]{1,63}(\\.[\\w-]{1,63})*\\.?");
    private static final Pattern LOOPBACK = Pattern.compile("(?i)localhost|127(\\.[0-9]{1,3}){3}|[0:]*:0*1");

    /** Reads a CONNAME. An item that is neither {@code host} nor {@code host(port)} becomes an invalid host. */
    static List<Address> parseAll(String text) {
        return Stream.of(text.split(",")).map(Json::trim).filter(item -> !item.isEmpty()).map(Address::parse).toList();
    }

    private static Address parse(String item) {
        Matcher parts = WITH_PORT.matcher(item);
        int port = parts.matches() ? Integer.parseInt(parts.group(2)) : 0;
        return port > 0 && port <= PORT_MAX ? new Address(Json.trim(parts.group(1)), port) : new Address(item, DEFAULT_PORT);
    }

    /** An IPv6 address may have its brackets. */
    public static Address of(String host, int port) {
        return new Address(host.replaceAll("^\\[|]$", ""), port);
    }

    public boolean isLoopback() {
        return LOOPBACK.matcher(host).matches();
    }

    /** Whether Java takes it as the host of a URI. It refuses some names that resolve, such as {@code mq_1}. */
    public boolean fitsUri() {
        try {
            return new URI("//" + this).getPort() == port;
        } catch (URISyntaxException invalid) {
            return false;
        }
    }

    boolean isValid() {
        return host.contains(":") ? fitsUri() : host.length() <= HOST_LENGTH_MAX && NAME.matcher(host).matches();
    }

    @Override
    public String toString() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }
}
