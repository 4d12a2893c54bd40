package io.ferrymq.bridge;

import io.ferrymq.jms.FerryInitialContextFactory;
import io.ferrymq.jms.FerryXAConnectionFactory;
import io.ferrymq.jms.ccdt.TextFile;
import jakarta.jms.XAConnectionFactory;
import jakarta.transaction.TransactionManager;
import java.io.StringReader;
import java.nio.file.Path;
import java.util.Hashtable;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.stream.Collectors;
import javax.naming.InitialContext;

/** Moves messages exactly once between FerryMQ and another JMS broker. Its argument is a file like bridge.properties. */
public final class Bridge {
    private Bridge() {}

    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 1) {
            throw new IllegalArgumentException("give one file like bridge.properties");
        }
        Properties settings = new Properties();
        settings.load(new StringReader(TextFile.read(Path.of(arguments[0]))));
        FerryXAConnectionFactory factory = (FerryXAConnectionFactory) new FerryInitialContextFactory().getInitialContext(settings).lookup("XAConnectionFactory");
        // A mover must learn of an outage, so that it stops receiving.
        factory.setReconnect("no");
        Broker ferry = new Broker(factory);
        Broker other = new Broker((XAConnectionFactory) new InitialContext(new Hashtable<>(section(settings, "jndi."))).lookup(required(settings, "factory")));
        TransactionManager transactions = Narayana.start(required(settings, "name"), Path.of(required(settings, "log")), List.of(ferry::recoveryResource, other::recoveryResource));
        Map<String, String> inbound = section(settings, "in.");
        Map<String, String> outbound = section(settings, "out.");
        inbound.forEach((from, to) -> new Thread(new Mover(transactions, other, from, ferry, to, inverse(outbound))).start());
        outbound.forEach((from, to) -> new Thread(new Mover(transactions, ferry, from, other, to, inverse(inbound))).start());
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
