import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.junit.jupiter.api.Test;

/** Bodies, headers and properties from JMS to JMS. */
class Messages extends Cases {
    private static final Map<String, Object> PROPERTIES = new TreeMap<>(Map.of(
            "flag", true, "tiny", (byte) 1, "small", (short) 2, "medium", 3, "large", 4L, "single", 5f, "wide", 6d,
            "mqName", "reserved in IBM MQ", "JMSXGroupID", "group", "JMSXGroupSeq", 2));

    /** Sends a message of each body type, with every header and property type. */
    static List<Message> sendSamples(Session on, Destination to) throws JMSException {
        BytesMessage bytes = on.createBytesMessage();
        bytes.writeBytes(new byte[] {1, -2});
        MapMessage map = on.createMapMessage();
        map.setShort("short", (short) 3);
        map.setBytes("bytes", new byte[] {4});
        map.setChar("char", 'x');
        StreamMessage stream = on.createStreamMessage();
        stream.writeLong(5);
        stream.writeString("six");
        List<Message> samples = List.of(
                on.createTextMessage("h\u00e9 \ud83d\udea2"), bytes, map, stream, on.createObjectMessage(new ArrayList<>(List.of(7))),
                on.createMessage(), on.createTextMessage(), on.createTextMessage(""), on.createBytesMessage(), on.createMapMessage());
        try (MessageProducer producer = on.createProducer(to)) {
            for (Message sample : samples) {
                for (var property : PROPERTIES.entrySet()) {
                    sample.setObjectProperty(property.getKey(), property.getValue());
                }
                sample.setJMSCorrelationID("an id that is longer than 24 bytes");
                sample.setJMSType("order");
                sample.setJMSReplyTo(on.createTopic("replies/eu"));
                producer.send(sample, DeliveryMode.PERSISTENT, 7, 0);
            }
        }
        return samples;
    }

    static void expectSamples(List<Message> samples, MessageConsumer consumer) throws JMSException {
        for (Message sample : samples) {
            assertEquals(contents(sample), contents(receive(consumer)));
        }
    }

    private static List<Object> contents(Message message) throws JMSException {
        List<Object> all = new ArrayList<>(Arrays.asList(
                message.getClass(), message.getJMSMessageID(), message.getJMSCorrelationID(), message.getJMSType(), message.getJMSReplyTo(),
                message.getJMSPriority(), message.getJMSDeliveryMode(), message.getJMSExpiration(), message.getJMSTimestamp()));
        for (String property : PROPERTIES.keySet()) {
            all.add(message.getObjectProperty(property));
        }
        if (message instanceof StreamMessage stream) {
            stream.reset();
            all.addAll(List.of(stream.readObject(), stream.readObject()));
        } else if (message instanceof MapMessage map) {
            all.addAll(Arrays.asList(map.getObject("short"), Arrays.toString(map.getBytes("bytes")), map.getObject("char")));
        } else if (message instanceof BytesMessage) {
            all.add(Arrays.toString(message.getBody(byte[].class)));
        } else {
            all.add(message.getBody(Object.class));
        }
        return all;
    }

    @Test
    void everyBodyTypeHeaderAndPropertySurvivesAQueue() throws Exception {
        expectSamples(sendSamples(session, queue), session.createConsumer(queue));
    }

    @Test
    void everyBodyTypeHeaderAndPropertySurvivesATopic() throws Exception {
        MessageConsumer consumer = session.createConsumer(topic);
        expectSamples(sendSamples(session, topic), consumer);
    }

    @Test
    void everyBodyTypeHeaderAndPropertySurvivesABackoutQueueAndARetry() throws Exception {
        Queue backout = backoutAfter(1);
        List<Message> samples = sendSamples(session, queue);
        Session failing = transacted();
        try (MessageConsumer consumer = failing.createConsumer(queue)) {
            for (Message sample : samples) {
                expectSamples(List.of(sample), consumer);
                failing.rollback();
            }
        }
        try (QueueBrowser browser = session.createBrowser(backout)) {
            var deadLetters = browser.getEnumeration();
            for (Message sample : samples) {
                assertEquals(contents(sample), contents((Message) deadLetters.nextElement()));
            }
        }
        Node.ferrymq("dlq", "retry", backout.getQueueName(), "--all", "--yes");
        expectSamples(samples, session.createConsumer(queue));
    }

    @Test
    void destinationDeliveryModeAndExpirationAreTheSenders() throws Exception {
        Message sent = session.createMessage();
        session.createProducer(queue).send(sent, DeliveryMode.NON_PERSISTENT, 4, 3_600_000);
        Message received = receive(session.createConsumer(queue));
        assertEquals(queue, received.getJMSDestination());
        assertEquals(DeliveryMode.NON_PERSISTENT, received.getJMSDeliveryMode());
        assertEquals(sent.getJMSExpiration(), received.getJMSExpiration());
    }

    @Test
    void aMessageWithoutAnIdIsDelivered() throws Exception {
        MessageProducer producer = session.createProducer(queue);
        producer.setDisableMessageID(true);
        producer.send(session.createTextMessage("a"));
        producer.send(session.createTextMessage("a"));
        expectOnly(queue, "a", "a");
    }

    @Test
    void aMessageSpansManyFramesUpToMaxmsgl() throws Exception {
        String large = "y".repeat(3 << 20);
        send(session, queue, large);
        assertThrows(JMSException.class, () -> send(session, queue, large + large));
        send(session, queue, "after");
        MessageConsumer consumer = session.createConsumer(queue);
        assertEquals(0, large.compareTo(receive(consumer).getBody(String.class)));
        expectOnly(consumer, "after");
    }
}
