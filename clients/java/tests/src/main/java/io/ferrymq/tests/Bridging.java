package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.bridge.Bridge;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import jakarta.jms.XAJMSContext;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The bridge example between QM1 and ActiveMQ Classic, while each of the three is killed. */
class Bridging {
    private static final int BATCH = 40;
    private static final long LIFETIME = 3_600_000;

    private final Queue orders = new JmsQueue("ORDERS");
    private final Queue replies = new JmsQueue("REPLIES");
    /** The ids of the requests, by their texts. */
    private final Map<String, String> sent = new TreeMap<>();
    private final Map<ProcessBuilder, Process> running = new HashMap<>();
    private ConnectionFactory classic;

    /** Runs ActiveMQ. */
    public static void main(String[] arguments) throws Exception {
        BrokerService broker = new BrokerService();
        broker.setUseJmx(false);
        broker.addConnector(arguments[0]);
        broker.start();
        System.out.println("ready");
        broker.waitUntilStopped();
    }

    @AfterEach
    void stop() {
        running.values().forEach(process -> process.destroyForcibly().onExit().join());
    }

    private Process restart(ProcessBuilder command) throws Exception {
        if (running.containsKey(command)) {
            running.get(command).destroyForcibly().waitFor();
        }
        running.put(command, command.redirectError(ProcessBuilder.Redirect.INHERIT).start());
        return running.get(command);
    }

    private static int depth(Queue queue) throws Exception {
        return Integer.parseInt(Site.mqsc("DISPLAY QLOCAL(" + queue + ") CURDEPTH").replaceFirst("(?s).*CURDEPTH\\((\\d+).*", "$1"));
    }

    @Test
    @Timeout(600)
    void everyMessageCrossesOnceInEachDirection() throws Exception {
        Site.mqsc("DEFINE QLOCAL(REPLIES) REPLACE BOTHRESH(5) BOQNAME(ORDERS.BACKOUT)");
        String url = brokerUrl();
        classic = new ActiveMQConnectionFactory(url);
        Files.writeString(Site.DIRECTORY.resolve("bridge.properties"), Files.readString(Path.of("bridge/bridge.properties")).replaceFirst("tcp://[^?]*", url));
        ProcessBuilder broker = Site.java(Bridging.class.getName(), url);
        ProcessBuilder bridge = Site.java(Bridge.class.getName(), "bridge.properties").redirectOutput(ProcessBuilder.Redirect.DISCARD);
        assertEquals("ready", restart(broker).inputReader().readLine());
        restart(bridge);

        load();
        restart(bridge);
        load();
        assertEquals("ready", restart(broker).inputReader().readLine());
        load();
        Site.harness("kill", 1);
        Site.harness("start", 1);
        // Unlike MQSC, this command waits for a node that is starting.
        Site.output(Site.as("app", List.of(System.getenv("FERRYMQ_BIN"), "pub", "started", "x")));
        try (XAJMSContext context = Site.factory().createXAContext()) {
            Site.await("the bridge", () -> depth(replies) == 0 && depth(orders) >= sent.size() && context.getXAResource().recover(XAResource.TMSTARTRSCAN).length == 0);
        }
        for (Message request : arrivals(Site.factory(), "ORDERS")) {
            assertEquals(sent.get(Site.text(request)), request.getJMSCorrelationID());
            assertEquals(replies, request.getJMSReplyTo());
        }
        arrivals(classic, "replies");
    }

    private static String brokerUrl() throws Exception {
        // The nodes' address is this test's own, and so are the ports just above theirs.
        InetSocketAddress node = Site.listener(1, "mq");
        return "tcp://" + node.getHostString() + ":" + (node.getPort() + 50);
    }

    /** {@code settings} override those of the example. */
    private static void migrate(String name, String classPath, String settings) throws Exception {
        String example = Files.readString(Path.of("bridge/bridge.properties")).replaceAll("(?m)^(in|out)\\..*", "");
        Path file = Files.writeString(Site.DIRECTORY.resolve(name + ".properties"), example + "name=%1$s\nlog=%1$s\nin.mixed=%1$s\ntransactionTimeout=10\n".formatted(name) + settings);
        Site.output(Site.java("-cp", classPath, Migration.class.getName(), file.toString()));
    }

    @Test
    @Timeout(1800)
    void aDrainOfClassicSurvivesFiveKills() throws Exception {
        String url = brokerUrl();
        ProcessBuilder broker = Site.java(Bridging.class.getName(), url).directory(Files.createTempDirectory(Site.DIRECTORY, "classic").toFile());
        assertEquals("ready", restart(broker).inputReader().readLine());
        migrate("CLASSIC", System.getProperty("java.class.path"), "jndi.java.naming.provider.url=" + url + "?jms.prefetchPolicy.all=100&jms.redeliveryPolicy.maximumRedeliveries=-1");
    }

    @Test
    @Timeout(1800)
    void aDrainOfArtemisSurvivesFiveKills() throws Exception {
        String url = brokerUrl();
        String reference = Files.readString(Path.of("../../tests/amqp-clients/jms/artemis.xml"));
        Path configuration = Files.writeString(Site.DIRECTORY.resolve("artemis.xml"), reference.replaceFirst("tcp://.*AMQP", url + "?protocols=CORE"));
        String server = Site.BUILD.resolve("ferrymq-tests/classes") + ":" + System.getenv("FERRYMQ_AMQP_CLIENTS") + "/artemis/lib/*";
        assertTrue(restart(Site.java("-cp", server, ArtemisServer.class.getName(), configuration.toUri().toString())).inputReader().lines().anyMatch("ready"::equals));
        Site.harness("expect", "AMQ8077W");
        // The benchmark has Artemis's client, with a Netty that suits both.
        String client = System.getProperty("java.class.path").replaceFirst(":", ":" + Site.BUILD.resolve("ferrymq-benchmark/lib") + "/*:");
        migrate("ARTEMIS", client, "jndi.java.naming.factory.initial=org.apache.activemq.artemis.jndi.ActiveMQInitialContextFactory\njndi.java.naming.provider.url=" + url);
    }

    /** Sends a batch in each direction, and returns while the bridge is moving them. */
    private void load() throws Exception {
        int before = sent.size();
        try (Connection old = classic.createConnection(); JMSContext ferry = Site.factory().createContext(Session.SESSION_TRANSACTED)) {
            Session session = old.createSession(true, 0);
            MessageProducer producer = session.createProducer(session.createQueue("orders"));
            while (sent.size() < before + BATCH) {
                TextMessage request = session.createTextMessage("message " + sent.size());
                request.setJMSReplyTo(session.createQueue("replies"));
                request.setIntProperty("shop", 3);
                producer.send(request, DeliveryMode.PERSISTENT, 7, LIFETIME);
                sent.put(request.getText(), request.getJMSMessageID());
                ferry.createProducer().setProperty("shop", 3).setPriority(7).setTimeToLive(LIFETIME).send(replies, request.getText());
            }
            session.commit();
            ferry.commit();
        }
        Site.await("the first of the batch", () -> depth(orders) > before);
    }

    private List<Message> arrivals(ConnectionFactory factory, String queue) throws JMSException {
        List<Message> all = new ArrayList<>();
        Set<String> missing = new TreeSet<>(sent.keySet());
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageConsumer consumer = session.createConsumer(session.createQueue(queue));
            connection.start();
            while (!missing.isEmpty()) {
                TextMessage message = (TextMessage) consumer.receive(Site.PATIENCE);
                assertNotNull(message, queue + " lacks " + missing);
                assertTrue(missing.remove(message.getText()), queue + " has a second " + message.getText());
                assertEquals(List.of(3, 7, DeliveryMode.PERSISTENT), List.of(message.getIntProperty("shop"), message.getJMSPriority(), message.getJMSDeliveryMode()));
                assertTrue(message.getJMSExpiration() > System.currentTimeMillis());
                all.add(message);
            }
            assertNull(consumer.receive(1000));
        }
        return all;
    }
}
