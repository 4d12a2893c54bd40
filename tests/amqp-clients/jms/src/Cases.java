import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;

import jakarta.jms.*;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;

/** Gives each case a started connection, an auto-acknowledge session, and a queue and a topic of its own. */
class Cases {
    Connection connection;
    Session session;
    Queue queue;
    Topic topic;
    /** The name of the queue, and the topic string. */
    String name;
    private final List<Connection> connections = new ArrayList<>();

    protected Cases() {}

    @BeforeEach
    void open() throws Exception {
        name = "T" + UUID.randomUUID().toString().replace("-", "").substring(0, 12).toUpperCase();
        connection = connect();
        session = connection.createSession();
        queue = define(name, "");
        topic = session.createTopic(name);
    }

    @AfterEach
    void close() throws JMSException {
        for (Connection open : connections) {
            open.close();
        }
    }

    /** Another started connection, closed after the case. */
    Connection connect(String... options) throws JMSException {
        Connection opened = Node.connect(options);
        connections.add(opened);
        return opened;
    }

    Session transacted() throws JMSException {
        return connection.createSession(Session.SESSION_TRANSACTED);
    }

    Queue define(String queueName, String attributes) throws Exception {
        Node.mqsc("DEFINE QLOCAL(" + queueName + ") " + attributes);
        return session.createQueue(queueName);
    }

    void alter(String attributes) throws Exception {
        Node.mqsc("ALTER QLOCAL(" + name + ") " + attributes);
    }

    /** Gives the queue a backout threshold, and returns its backout queue. */
    Queue backoutAfter(int threshold) throws Exception {
        Queue backout = define(name + ".BACKOUT", "");
        alter("BOTHRESH(" + threshold + ") BOQNAME(" + name + ".BACKOUT)");
        return backout;
    }

    static void send(Session on, Destination to, String... texts) throws JMSException {
        try (MessageProducer producer = on.createProducer(to)) {
            for (String text : texts) {
                producer.send(on.createTextMessage(text));
            }
        }
    }

    static Message receive(MessageConsumer consumer) throws JMSException {
        Message message = consumer.receive(Node.PATIENCE);
        assertNotNull(message, "no message arrived");
        return message;
    }

    /** Receives a message with this text and JMSXDeliveryCount. */
    static Message expect(MessageConsumer consumer, String text, int deliveryCount) throws JMSException {
        Message message = receive(consumer);
        assertEquals(
                List.of(text, deliveryCount, deliveryCount > 1),
                List.of(message.getBody(String.class), message.getIntProperty("JMSXDeliveryCount"), message.getJMSRedelivered()));
        return message;
    }

    /** Receives these texts and nothing else. */
    static void expectOnly(MessageConsumer consumer, String... texts) throws JMSException {
        for (String text : texts) {
            assertEquals(text, receive(consumer).getBody(String.class));
        }
        // The client asks the server before it returns null.
        assertNull(consumer.receiveNoWait());
    }

    void expectOnly(Queue on, String... texts) throws JMSException {
        try (MessageConsumer consumer = session.createConsumer(on)) {
            expectOnly(consumer, texts);
        }
    }
}
