package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.bridge.Bridge;
import io.ferrymq.jms.FerryConnectionFactory;
import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import java.io.Serializable;
import java.io.StringReader;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HashMap;
import java.util.Hashtable;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Stream;
import javax.naming.Context;
import javax.naming.InitialContext;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsQueue;

/**
 * Drains mixed messages from the broker of a bridge's file, and kills the bridge five times on the way. FERRYMQ_BRIDGE_MESSAGES says how many.
 * It is a program because Artemis's client needs another class path.
 */
final class Migration {
    private static final int MESSAGES = Integer.parseInt(System.getenv().getOrDefault("FERRYMQ_BRIDGE_MESSAGES", "2000"));
    private static final int KILLS = 5;
    private static final int KINDS = 6;
    private static final int LENGTH_MAX = 100_000;
    /** A name that JMS forbids. Artemis's client refuses it too. */
    private static final String HEADER = "x-request-id";

    private final String file;
    private final ConnectionFactory source;
    private final boolean isClassic;
    private final Queue target;

    /** The bridge does not have this class. */
    private record Price(BigDecimal amount) implements Serializable {}

    private Migration(String file) throws Exception {
        this.file = file;
        Properties settings = new Properties();
        settings.load(new StringReader(Files.readString(Path.of(file))));
        Hashtable<String, String> jndi = new Hashtable<>(Map.of(Context.INITIAL_CONTEXT_FACTORY, settings.getProperty("jndi." + Context.INITIAL_CONTEXT_FACTORY),
                Context.PROVIDER_URL, settings.getProperty("jndi." + Context.PROVIDER_URL)));
        source = (ConnectionFactory) new InitialContext(jndi).lookup("ConnectionFactory");
        isClassic = source instanceof ActiveMQConnectionFactory;
        target = new JmsQueue(settings.getProperty("in.mixed"));
    }

    public static void main(String[] arguments) throws Exception {
        Migration migration = new Migration(arguments[0]);
        Site.mqsc("DEFINE QLOCAL(" + migration.target + ") MAXDEPTH(999999999) MAXMSGL(" + LENGTH_MAX + ")");
        migration.load();
        // Without BROWSE, the bridge cannot count the target's messages.
        Site.mqsc("SET AUTHREC PROFILE(" + migration.target + ") OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT,GET,INQ" + (migration.isClassic ? ",BROWSE)" : ")"));
        migration.drain();
        migration.checkArrivals();
        migration.checkSetAside();
        System.exit(0);
    }

    private void load() throws JMSException {
        try (Connection connection = source.createConnection()) {
            Session session = connection.createSession(true, 0);
            MessageProducer producer = session.createProducer(session.createQueue("mixed"));
            for (int number = 0; number < MESSAGES; number++) {
                if (connection instanceof ActiveMQConnection classic) {
                    classic.setUseCompression(number % 5 == 0);
                }
                producer.send(message(session, number), number % 7 == 0 ? DeliveryMode.NON_PERSISTENT : DeliveryMode.PERSISTENT, number % 10, 0);
                if (number == MESSAGES / 2) {
                    Message request = session.createTextMessage("request");
                    request.setJMSReplyTo(session.createTemporaryQueue());
                    producer.send(request);
                    producer.send(session.createTextMessage("x".repeat(LENGTH_MAX + 1)));
                }
                if (number % 500 == 0) {
                    session.commit();
                }
            }
            session.commit();
        }
    }

    private Message message(Session session, int number) throws JMSException {
        Message message = switch (number % KINDS) {
            case 0 -> session.createTextMessage("grüße " + number);
            case 1 -> session.createObjectMessage(new Price(BigDecimal.valueOf(number, 2)));
            case 2 -> session.createBytesMessage();
            case 3 -> session.createMapMessage();
            case 4 -> session.createStreamMessage();
            default -> session.createMessage();
        };
        if (message instanceof BytesMessage bytes) {
            bytes.writeInt(number);
        } else if (message instanceof MapMessage map) {
            map.setLong("number", number);
        } else if (message instanceof StreamMessage stream) {
            stream.writeObject(null);
            stream.writeInt(number);
        }
        message.setIntProperty("number", number);
        message.setDoubleProperty("weight", 1.5);
        message.setJMSType("order");
        message.setJMSCorrelationID("order " + number);
        if (isClassic) {
            message.setStringProperty(HEADER, "r" + number);
        }
        return message;
    }

    private static List<Object> contents(Message message) throws JMSException {
        Object body = switch (message) {
            case BytesMessage bytes -> List.of(bytes.getBodyLength(), bytes.readInt());
            case StreamMessage stream -> Arrays.asList(stream.readObject(), stream.readObject());
            default -> message.getBody(Object.class);
        };
        return Arrays.asList(body, message.getObjectProperty("weight"), message.getObjectProperty(HEADER), message.getJMSType(), message.getJMSCorrelationID());
    }

    private void drain() throws Exception {
        String path = System.getProperty("java.class.path").replaceFirst("^[^:]*:", "");
        ProcessBuilder command = Site.java("-cp", path, Bridge.class.getName(), file, "--drain").redirectError(ProcessBuilder.Redirect.INHERIT);
        Path counted = Site.DIRECTORY.resolve(target + "/counts/in.mixed/committed");
        for (int kill = 1; kill <= KILLS; kill++) {
            Process bridge = command.start();
            try {
                // A batch has up to 100 messages. Most must be left, because the bridge goes on until the kill.
                long batches = batches(counted) + Math.max(1, MESSAGES / 100 / (3 * KILLS));
                while (batches(counted) < batches) {
                    assertTrue(bridge.isAlive(), "the bridge has ended before kill " + kill);
                    Thread.sleep(5);
                }
                Thread.sleep(kill * 7L);
            } finally {
                bridge.destroyForcibly().waitFor();
            }
        }
        Process bridge = command.start();
        assertEquals(List.of("mixed: %d taken, 2 set aside on BRIDGE.BACKOUT, 0 left. %s: %d stored, %d on the queue".formatted(MESSAGES + 2, target, MESSAGES, isClassic ? MESSAGES : -1)),
                bridge.inputReader().lines().toList());
        assertEquals(3, bridge.waitFor());
    }

    private static long batches(Path counted) {
        return Stream.ofNullable(counted.toFile().list()).mapToLong(names -> names.length).sum();
    }

    private void checkArrivals() throws JMSException {
        FerryConnectionFactory factory = Site.factory();
        factory.setValidatePropertyNames(false);
        BitSet seen = new BitSet();
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession();
            MessageConsumer consumer = session.createConsumer(target);
            connection.start();
            for (int count = 0; count < MESSAGES; count++) {
                Message message = consumer.receive(Site.PATIENCE);
                assertNotNull(message);
                int number = message.getIntProperty("number");
                assertTrue(!seen.get(number), "a second " + number);
                seen.set(number);
                Message expected = message(session, number);
                if (expected instanceof BytesMessage bytes) {
                    bytes.reset();
                } else if (expected instanceof StreamMessage stream) {
                    stream.reset();
                }
                assertEquals(contents(expected), contents(message));
                assertEquals(List.of(number % 10, number % 7 == 0), List.of(message.getJMSPriority(), message.getJMSDeliveryMode() == DeliveryMode.NON_PERSISTENT));
            }
            assertNull(consumer.receiveNoWait());
        }
    }

    private void checkSetAside() throws JMSException {
        try (Connection connection = source.createConnection()) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageConsumer consumer = session.createConsumer(session.createQueue("BRIDGE.BACKOUT"));
            connection.start();
            Map<Integer, String> causes = new HashMap<>();
            for (int count = 0; count < 2; count++) {
                Message message = consumer.receive(Site.PATIENCE);
                causes.put(Site.text(message).length(), message.getStringProperty("BridgeCause"));
            }
            assertTrue(causes.get("request".length()).contains("reply destination") && causes.get(LENGTH_MAX + 1).contains("2030"), causes::toString);
        }
    }
}
