package io.ferrymq.jms;

import java.util.HashMap;
import java.util.Hashtable;
import java.util.Map;
import java.util.Set;
import javax.naming.ConfigurationException;
import javax.naming.Context;
import javax.naming.NamingException;
import javax.naming.spi.InitialContextFactory;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.JmsTopic;
import org.apache.qpid.jms.jndi.ReadOnlyContext;

/**
 * JNDI for application servers. It binds {@code ConnectionFactory}, {@code XAConnectionFactory}, {@code queue/NAME} and {@code topic/NAME}.
 * An entry {@code ferrymq.PROPERTY} of the environment sets that property of both factories.
 */
public final class FerryInitialContextFactory implements InitialContextFactory {
    private static final String PREFIX = "ferrymq.";

    @Override
    @SuppressWarnings("unchecked") // ReadOnlyContext has raw types.
    public Context getInitialContext(Hashtable<?, ?> environment) throws NamingException {
        Map<String, String> properties = new HashMap<>();
        environment.forEach((name, value) -> {
            if (name.toString().startsWith(PREFIX)) {
                properties.put(name.toString().substring(PREFIX.length()), value.toString());
            }
        });
        Map<String, Object> factories = Map.of(
                "ConnectionFactory", configure(new FerryConnectionFactory(), properties),
                "XAConnectionFactory", configure(new FerryXAConnectionFactory(), properties));
        return new ReadOnlyContext(new Hashtable<>(environment), new HashMap<>(factories)) {
            private static final long serialVersionUID = 1L;

            @Override
            public Object lookup(String name) throws NamingException {
                String[] parts = name.split("/", 2);
                return switch (parts.length == 2 ? parts[0] : "") {
                    case "queue" -> new JmsQueue(parts[1]);
                    case "topic" -> new JmsTopic(parts[1]);
                    default -> super.lookup(name);
                };
            }
        };
    }

    private static Object configure(FerryConnectionFactory factory, Map<String, String> properties) throws NamingException {
        Set<String> refused = factory.setProperties(new HashMap<>(properties)).keySet();
        if (!refused.isEmpty()) {
            throw new ConfigurationException("the properties " + refused + " are unknown or have invalid values; see FerryConnectionFactory");
        }
        return factory;
    }
}
