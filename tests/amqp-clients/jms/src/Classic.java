import jakarta.jms.ConnectionFactory;
import java.io.File;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.function.BiConsumer;

/** Runs the ActiveMQ Classic of CLASSIC_HOME in this JVM, and connects with its own client. */
final class Classic implements Broker {
    private static final Jars JARS = new Jars(new File(System.getenv("CLASSIC_HOME")), ClassLoader.getSystemClassLoader());
    /** The client blocks during its delays, so shorter ones change neither attempts nor order. */
    private static final String OPTIONS = "?jms.redeliveryPolicy.initialRedeliveryDelay=20&jms.redeliveryPolicy.redeliveryDelay=20";

    private final Object broker;

    Classic(Path configuration) throws Exception {
        String uri = "xbean:" + configuration + "?validate=false";
        broker = JARS.run(() -> JARS.load("org.apache.activemq.broker.BrokerFactory").getMethod("createBroker", String.class, boolean.class).invoke(null, uri, true));
    }

    @Override
    public ConnectionFactory factory(boolean clientRedelivers) throws Exception {
        Object port = Jars.call(Jars.call(broker, "getConnectorByName", "openwire"), "getConnectUri.getPort");
        String url = "tcp://127.0.0.1:" + port + OPTIONS + (clientRedelivers ? "" : "&jms.redeliveryPolicy.maximumRedeliveries=0");
        return (ConnectionFactory) JARS.load("org.apache.activemq.ActiveMQConnectionFactory").getConstructor(String.class).newInstance(url);
    }

    /** The redelivery plugin moves messages to the scheduler and back. */
    @Override
    public boolean isBusy() throws Exception {
        return hasJobs() || isDelivering() || hasJobs();
    }

    @Override
    public void findDeadLetters(BiConsumer<Object, String> found) throws Exception {
        for (Object destination : destinations()) {
            if ((boolean) Jars.call(destination, "getActiveMQDestination.isQueue")) {
                for (Object message : (Object[]) Jars.call(destination, "browse")) {
                    found.accept(Jars.call(message, "getStringProperty", Probe.ID), (String) Jars.call(destination, "getName"));
                }
            }
        }
    }

    @Override
    public void close() throws Exception {
        Jars.call(broker, "stop");
    }

    private boolean hasJobs() throws ReflectiveOperationException {
        Object scheduler = Jars.call(Jars.call(broker, "getJobSchedulerStore"), "getJobScheduler", "JMS");
        return !((List<?>) Jars.call(scheduler, "getAllJobs")).isEmpty();
    }

    private boolean isDelivering() throws ReflectiveOperationException {
        for (Object destination : destinations()) {
            for (Object consumer : (List<?>) Jars.call(destination, "getConsumers")) {
                if ((int) Jars.call(consumer, "getPendingQueueSize") + (int) Jars.call(consumer, "getDispatchedQueueSize") > 0) {
                    return true;
                }
            }
        }
        return false;
    }

    private Collection<?> destinations() throws ReflectiveOperationException {
        return ((Map<?, ?>) Jars.call(broker, "getRegionBroker.getDestinationMap")).values();
    }
}
