import jakarta.jms.ConnectionFactory;
import java.io.File;
import java.nio.file.Path;
import java.util.Iterator;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Runs the Artemis of ARTEMIS_HOME in this JVM. */
final class Artemis implements Broker {
    /** They do not see the class path, because Artemis brings another Netty than the client. */
    private static final Jars JARS = new Jars(new File(System.getenv("ARTEMIS_HOME"), "lib"), ClassLoader.getPlatformClassLoader());

    private final Object broker;

    Artemis(Path configuration) throws Exception {
        broker = JARS.run(() -> {
            Object embedded = JARS.load("org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ").getConstructor().newInstance();
            Jars.call(embedded, "setConfigResourcePath", configuration.toUri().toString());
            return Jars.call(embedded, "start");
        });
    }

    String url() throws ReflectiveOperationException {
        Object acceptor = Jars.call(Jars.call(broker, "getActiveMQServer.getRemotingService"), "getAcceptor", "amqp");
        return "amqp://127.0.0.1:" + Jars.call(acceptor, "getActualPort");
    }

    /** Without prefetch: Artemis also delays the messages that a rollback releases, and a race then decides the order. */
    @Override
    public ConnectionFactory factory(boolean clientRedelivers) throws Exception {
        return new JmsConnectionFactory(url() + "?jms.prefetchPolicy.all=0");
    }

    @Override
    public boolean isBusy() throws Exception {
        for (Object binding : bindings()) {
            if (!Broker.isForDeadLetters(name(binding)) && (long) Jars.call(binding, "getQueue.getMessageCount") > 0) {
                return true;
            }
        }
        return false;
    }

    @Override
    public void findDeadLetters(BiConsumer<Object, String> found) throws Exception {
        for (Object binding : bindings()) {
            Jars.call(binding, "getQueue.flushExecutor");
            try (AutoCloseable browser = (AutoCloseable) Jars.call(binding, "getQueue.browserIterator")) {
                Iterator<?> references = (Iterator<?>) browser;
                while (references.hasNext()) {
                    found.accept(Jars.call(Jars.call(references.next(), "getMessage"), "getStringProperty", Probe.ID), name(binding));
                }
            }
        }
    }

    @Override
    public void close() throws Exception {
        Jars.call(broker, "stop");
    }

    private List<?> bindings() throws ReflectiveOperationException {
        return ((Stream<?>) Jars.call(broker, "getActiveMQServer.getPostOffice.getAllBindings")).toList();
    }

    private static String name(Object binding) throws ReflectiveOperationException {
        return Jars.call(binding, "getUniqueName").toString();
    }
}
