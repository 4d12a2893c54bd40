package io.ferrymq.bridge;

import com.arjuna.ats.arjuna.common.arjPropertyManager;
import io.ferrymq.jms.FerryInitialContextFactory;
import io.ferrymq.jms.FerryXAConnectionFactory;
import io.ferrymq.jms.ccdt.TextFile;
import jakarta.jms.XAConnectionFactory;
import jakarta.transaction.TransactionManager;
import java.io.IOException;
import java.io.StringReader;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Hashtable;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import javax.naming.InitialContext;
import javax.transaction.xa.XAResource;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;

/** Moves messages exactly once between FerryMQ and another JMS broker. Its arguments are a file like bridge.properties, and perhaps {@code --drain}. */
public final class Bridge {
    private Bridge() {}

    public static void main(String[] arguments) throws Exception {
        boolean drains = arguments.length == 2 && "--drain".equals(arguments[1]);
        if (arguments.length != 1 && !drains) {
            throw new IllegalArgumentException("give one file like bridge.properties, and after it --drain to stop when the queues are empty");
        }
        // A drain connects many times, and Qpid JMS would log each.
        System.getProperties().putIfAbsent("org.slf4j.simpleLogger.log.org.apache.qpid.jms", "warn");
        Properties settings = new Properties();
        settings.load(new StringReader(TextFile.read(Path.of(arguments[0]))));
        FerryXAConnectionFactory factory = (FerryXAConnectionFactory) new FerryInitialContextFactory().getInitialContext(settings).lookup("XAConnectionFactory");
        // A mover must learn of an outage, so that it stops receiving.
        factory.setReconnect("no");
        // It carries names such as x-request-id.
        factory.setValidatePropertyNames(false);
        // A browser would otherwise fetch each message by itself.
        ((JmsDefaultPrefetchPolicy) factory.getPrefetchPolicy()).setQueueBrowserPrefetch(JmsDefaultPrefetchPolicy.DEFAULT_QUEUE_BROWSER_PREFETCH);
        Broker ferry = new Broker(factory);
        Broker other = new Broker((XAConnectionFactory) new InitialContext(new Hashtable<>(section(settings, "jndi."))).lookup(required(settings, "factory")));
        Path log = Path.of(required(settings, "log"));
        long failedAt = Files.exists(log) ? System.currentTimeMillis() : 0;
        List<Mover.Route> routes = new ArrayList<>(routes(settings, "in", other, ferry, drains));
        routes.addAll(routes(settings, "out", ferry, other, drains));
        if (routes.isEmpty()) {
            throw new IllegalArgumentException("the file has no route; add one such as in.orders=ORDERS");
        }
        List<Callable<XAResource>> resources = new ArrayList<>(List.of(ferry::recoveryResource, other::recoveryResource));
        routes.stream().map(Mover.Route::ledger).filter(Objects::nonNull).forEach(ledger -> resources.add(() -> ledger));
        int timeout = Integer.parseInt(settings.getProperty("transactionTimeout", "60"));
        arjPropertyManager.getCoordinatorEnvironmentBean().setDefaultTimeout(timeout);
        TransactionManager transactions = Narayana.start(required(settings, "name"), log, resources);
        List<Mover> movers = routes.stream().map(route -> new Mover(transactions, route, failedAt)).toList();
        if (drains) {
            System.exit(new Drain(movers, resources, required(settings, "name"), Duration.ofSeconds(timeout)).run());
        }
        movers.forEach(mover -> new Thread(mover::run).start());
    }

    /** Replies go to the queue whose route leads back, or else to the one that their own queue moves to. */
    private static List<Mover.Route> routes(Properties settings, String direction, Broker source, Broker target, boolean drains) throws IOException {
        Map<String, String> queues = new TreeMap<>(section(settings, direction + "."));
        Map<String, String> replyQueues = new HashMap<>(queues);
        replyQueues.putAll(inverse(section(settings, "in".equals(direction) ? "out." : "in.")));
        String aside = settings.getProperty("aside", "BRIDGE.BACKOUT");
        if (queues.containsKey(aside)) {
            throw new IllegalArgumentException("the route of " + aside + " would get back what it sets aside; set aside to another queue");
        }
        List<Mover.Route> routes = new ArrayList<>();
        for (Map.Entry<String, String> route : queues.entrySet()) {
            Path counts = Path.of(required(settings, "log"), "counts", direction + "." + URLEncoder.encode(route.getKey(), StandardCharsets.UTF_8));
            routes.add(new Mover.Route(source, route.getKey(), target, route.getValue(), aside, new Copier(replyQueues), drains ? new Ledger(counts) : null));
        }
        return routes;
    }

    private static String required(Properties settings, String key) {
        return Optional.ofNullable(settings.getProperty(key)).orElseThrow(() -> new IllegalArgumentException("the file lacks " + key + "; see bridge.properties"));
    }

    private static Map<String, String> section(Properties settings, String prefix) {
        return settings.stringPropertyNames().stream().filter(key -> key.startsWith(prefix))
                .collect(Collectors.toMap(key -> key.substring(prefix.length()), settings::getProperty));
    }

    private static Map<String, String> inverse(Map<String, String> routes) {
        return routes.keySet().stream().collect(Collectors.toMap(routes::get, from -> from, (one, another) -> one));
    }
}
