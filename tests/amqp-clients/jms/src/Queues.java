import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Producers, consumers and browsers of queues. */
class Queues extends Cases {
    private List<String> browse(String selector) throws JMSException {
        List<String> texts = new ArrayList<>();
        try (QueueBrowser browser = session.createBrowser(queue, selector)) {
            for (var messages = browser.getEnumeration(); messages.hasMoreElements();) {
                texts.add(((TextMessage) messages.nextElement()).getText());
            }
        }
        return texts;
    }

    private void sendColours(String... colours) throws JMSException {
        for (String colour : colours) {
            Message message = session.createTextMessage(colour);
            message.setStringProperty("colour", colour);
            session.createProducer(queue).send(message);
        }
    }

    private static void assertRefused(Class<? extends JMSException> type, int reason, Executable call) {
        String description = assertThrows(type, call).getMessage();
        assertTrue(description.startsWith(reason + " "), description);
    }

    @Test
    void aConsumerWorksAfterAReceiveTimesOut() throws Exception {
        MessageConsumer consumer = session.createConsumer(queue);
        assertNull(consumer.receive(20));
        send(session, queue, "a", "b");
        expectOnly(consumer, "a", "b");
    }

    @Test
    void receiveNoWaitFindsAMessageThatIsOnTheQueue() throws Exception {
        send(session, queue, "a");
        assertEquals("a", session.createConsumer(queue).receiveNoWait().getBody(String.class));
    }

    @Test
    void withoutPrefetchAConsumerTakesOnlyWhatItReceives() throws Exception {
        MessageConsumer consumer = connect("jms.prefetchPolicy.all=0").createSession().createConsumer(queue);
        assertNull(consumer.receive(20));
        send(session, queue, "a", "b", "c");
        expect(consumer, "a", 1);
        assertEquals("b", consumer.receiveNoWait().getBody(String.class));
        expectOnly(queue, "c");
    }

    @Test
    void aListenerGetsMoreMessagesThanItsCreditInOrder() throws Exception {
        int count = 2500;
        MessageProducer producer = session.createProducer(queue);
        producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        for (int number = 0; number < count; number++) {
            producer.send(session.createTextMessage(String.valueOf(number)));
        }
        BlockingQueue<Message> received = new LinkedBlockingQueue<>();
        connection.createSession(Session.DUPS_OK_ACKNOWLEDGE).createConsumer(queue).setMessageListener(received::add);
        for (int number = 0; number < count; number++) {
            assertEquals(String.valueOf(number), received.poll(Node.PATIENCE, TimeUnit.MILLISECONDS).getBody(String.class));
        }
    }

    @Test
    void aSelectorLeavesOtherMessagesOnTheQueue() throws Exception {
        sendColours("red", "blue", "green");
        expectOnly(session.createConsumer(queue, "colour LIKE 'b%'"), "blue");
        expectOnly(queue, "red", "green");
    }

    @Test
    void selectorsSeeTheJmsHeaders() throws Exception {
        session.createProducer(queue).send(session.createTextMessage("other"), DeliveryMode.NON_PERSISTENT, 4, 0);
        Message message = session.createTextMessage("wanted");
        message.setJMSCorrelationID("order-1");
        message.setJMSType("order");
        message.setStringProperty("JMSXGroupID", "g");
        message.setIntProperty("JMSXGroupSeq", 2);
        session.createProducer(queue).send(message, DeliveryMode.PERSISTENT, 7, 0);
        for (String selector : List.of(
                "JMSMessageID = '" + message.getJMSMessageID() + "'", "JMSCorrelationID = 'order-1'", "JMSCorrelationID LIKE 'order-%'",
                "JMSType = 'order'", "JMSPriority = 7", "JMSDeliveryMode = 'PERSISTENT'", "JMSXGroupID = 'g' AND JMSXGroupSeq = 2",
                "JMSPriority = 7 AND JMSXDeliveryCount = 1 AND JMSTimestamp = " + message.getJMSTimestamp())) {
            assertEquals(List.of("wanted"), browse(selector), selector);
        }
        assertEquals(List.of("other"), browse("JMSCorrelationID IS NULL AND JMSType IS NULL"));
    }

    @Test
    void aBrowserLeavesTheMessagesOnTheQueue() throws Exception {
        assertEquals(List.of(), browse(null));
        sendColours("red", "blue", "green");
        assertEquals(List.of("red", "blue", "green"), browse(null));
        assertEquals(List.of("red", "green"), browse("colour <> 'blue'"));
        expectOnly(queue, "red", "blue", "green");
    }

    @Test
    void higherPrioritiesComeFirst() throws Exception {
        MessageProducer producer = session.createProducer(queue);
        for (int priority : List.of(4, 0, 9)) {
            producer.send(session.createTextMessage("p" + priority), DeliveryMode.PERSISTENT, priority, 0);
        }
        expectOnly(queue, "p9", "p4", "p0");
    }

    @Test
    void anExpiredMessageIsNotDelivered() throws Exception {
        session.createProducer(queue).send(session.createTextMessage("expires"), DeliveryMode.PERSISTENT, 4, 50);
        send(session, queue, "stays");
        Node.eventually(false, () -> Node.ferrymq("browse", name).contains("expires"));
        expectOnly(connect("jms.localMessageExpiry=false").createSession().createConsumer(queue), "stays");
    }

    @Test
    void aDelayedMessageWaitsForItsDeliveryTime() throws Exception {
        MessageProducer producer = session.createProducer(queue);
        producer.setDeliveryDelay(3_600_000);
        producer.send(session.createTextMessage("in an hour"));
        producer.setDeliveryDelay(300);
        producer.send(session.createTextMessage("soon"));
        MessageConsumer consumer = session.createConsumer(queue);
        assertTrue(expect(consumer, "soon", 1).getJMSDeliveryTime() <= System.currentTimeMillis());
        expectOnly(consumer);
    }

    @Test
    void anAnonymousProducerTellsQueuesFromTopicsAndSurvivesARefusal() throws Exception {
        MessageConsumer subscriber = session.createConsumer(topic);
        MessageProducer producer = session.createProducer(null);
        assertRefused(InvalidDestinationException.class, 2085, () -> producer.send(session.createQueue("MISSING"), session.createMessage()));
        producer.send(queue, session.createTextMessage("queue"));
        producer.send(topic, session.createTextMessage("topic"));
        expectOnly(queue, "queue");
        expectOnly(subscriber, "topic");
    }

    @Test
    void queueUrisOfActiveMqAndIbmMqAndAliasesAreAccepted() throws Exception {
        Node.mqsc("DEFINE QALIAS(" + name + ".ALIAS) TARGET(" + name + ")");
        for (String address : List.of("queue://" + name, "queue:///" + name, "queue://QM1/" + name, name + ".ALIAS")) {
            Queue addressed = session.createQueue(address);
            send(session, addressed, address);
            expectOnly(addressed, address);
        }
    }

    @Test
    void aRefusalHasItsJmsTypeAndReasonCode() throws Exception {
        Queue missing = session.createQueue("MISSING");
        assertRefused(InvalidDestinationException.class, 2085, () -> session.createProducer(missing));
        assertRefused(InvalidDestinationException.class, 2085, () -> session.createConsumer(missing));
        alter("MAXDEPTH(1)");
        assertRefused(ResourceAllocationException.class, 2053, () -> send(session, queue, "fits", "too many"));
        alter("PUT(DISABLED)");
        assertRefused(JMSException.class, 2051, () -> send(session, queue, "inhibited"));
        expectOnly(queue, "fits");
    }

    @Test
    void anAsynchronousSendCompletes() throws Exception {
        BlockingQueue<Object> results = new LinkedBlockingQueue<>();
        Message message = session.createTextMessage("a");
        session.createProducer(queue).send(message, new CompletionListener() {
            @Override
            public void onCompletion(Message sent) {
                results.add(sent);
            }

            @Override
            public void onException(Message sent, Exception error) {
                results.add(error);
            }
        });
        assertSame(message, results.poll(Node.PATIENCE, TimeUnit.MILLISECONDS));
        expectOnly(queue, "a");
    }

    /** The client sends this message without a header. */
    @Test
    void aNonPersistentSendOverridesTheDefaultOfItsQueue() throws Exception {
        alter("DEFPSIST(YES)");
        session.createProducer(queue).send(session.createMessage(), DeliveryMode.NON_PERSISTENT, Message.DEFAULT_PRIORITY, 0);
        assertEquals(DeliveryMode.NON_PERSISTENT, receive(session.createConsumer(queue)).getJMSDeliveryMode());
    }
}
