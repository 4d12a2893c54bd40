import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** Producers and consumers go on after a passing condition, and frameworks can cache many. */
class LastingLinks extends Cases {
    @Test
    void aProducerGoesOnAfterAMessageThatIsFarTooLong() throws Exception {
        BytesMessage huge = session.createBytesMessage();
        huge.writeBytes(new byte[6 << 20]);
        MessageProducer named = session.createProducer(queue);
        String text = assertThrows(JMSException.class, () -> named.send(huge)).getMessage();
        assertTrue(text.contains("storage.max_message"), text);
        named.send(session.createTextMessage("named"));
        MessageProducer anonymous = session.createProducer(null);
        assertThrows(JMSException.class, () -> anonymous.send(queue, huge));
        anonymous.send(queue, session.createTextMessage("anonymous"));

        Session work = transacted();
        MessageProducer producer = work.createProducer(queue);
        producer.send(work.createTextMessage("rolled back"));
        producer.send(huge);
        assertThrows(TransactionRolledBackException.class, work::commit);
        producer.send(work.createTextMessage("committed"));
        work.commit();
        expectOnly(queue, "named", "anonymous", "committed");
    }

    @Test
    void aConnectionTakes300ProducersAnd300Subscribers() throws Exception {
        MessageConsumer[] subscribers = new MessageConsumer[300];
        for (int i = 0; i < subscribers.length; i++) {
            session.createProducer(queue);
            subscribers[i] = session.createConsumer(topic);
        }
        send(session, topic, "all");
        for (MessageConsumer subscriber : subscribers) {
            expect(subscriber, "all", 1);
        }
    }

    @Test
    void aListenerWaitsWhileGetsAreDisabled() throws Exception {
        CompletableFuture<Message> heard = new CompletableFuture<>();
        connection.createSession().createConsumer(queue).setMessageListener(heard::complete);
        alter("GET(DISABLED)");
        send(session, queue, "held");
        expectOnly(queue);
        assertFalse(heard.isDone());
        alter("GET(ENABLED)");
        assertEquals("held", heard.get(Node.PATIENCE, TimeUnit.MILLISECONDS).getBody(String.class));
    }

    @Test
    void aConsumerAcknowledgesWhileGetsAreDisabledAndThenReceivesAtOnce() throws Exception {
        send(session, queue, "before");
        try (Session own = connection.createSession(Session.CLIENT_ACKNOWLEDGE)) {
            MessageConsumer consumer = own.createConsumer(queue);
            Message before = expect(consumer, "before", 1);
            alter("GET(DISABLED)");
            send(session, queue, "during");
            expectOnly(consumer);
            before.acknowledge();
            alter("GET(ENABLED)");
            assertEquals("during", consumer.receiveNoWait().getBody(String.class));
        }
        expectOnly(queue, "during");
    }

    @Test
    void aConsumerGoesOnAfterATransactionWithTooManyMessages() throws Exception {
        send(session, queue, "a", "b", "c");
        Node.mqsc("ALTER QMGR MAXUMSGS(2)");
        try (Session work = transacted()) {
            MessageConsumer consumer = work.createConsumer(queue);
            expectOnly(consumer, "a", "b", "c");
            assertThrows(TransactionRolledBackException.class, work::commit);
            for (String text : List.of("a", "b", "c")) {
                expect(consumer, text, 2);
                work.commit();
            }
        } finally {
            Node.mqsc("ALTER QMGR MAXUMSGS(10000)");
        }
        expectOnly(queue);
    }
}
