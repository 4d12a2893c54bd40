import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The special addresses and properties of ActiveMQ Classic, Artemis and IBM MQ. */
class OtherBrokers extends Cases {
    private static void assertRefused(String advice, Executable call) {
        String error = assertThrows(JMSException.class, call, advice).getMessage();
        assertTrue(error.contains(advice), error);
    }

    @Test
    void aSpecialAddressIsRefusedWithTheFormToUse() throws Exception {
        Map.of("PRICE.>", "PRICE/#", "PRICE.*.eu", "PRICE/+/eu", "PRICE.#", "PRICE/#", "ActiveMQ.Advisory.Queue", "metrics",
                "T?consumer.retroactive=true", "durable subscription", "T,queue://A", "composite")
                .forEach((address, advice) -> assertRefused(advice, () -> session.createConsumer(session.createTopic(address))));
        assertRefused("PRICE/#", () -> session.createSharedDurableConsumer(session.createTopic("PRICE.>"), name));
        MessageProducer anonymous = session.createProducer(null);
        Map.of("A,B", "DEFINE SUB", "A.>", "each queue", "T::Q", "the queue Q", "A?consumer.exclusive=true", "ORDERKEY",
                "activemq.management", "MQSC", "temp-queue://A", "createTemporaryQueue")
                .forEach((address, advice) -> {
                    assertRefused(advice, () -> session.createConsumer(session.createQueue(address)));
                    assertRefused(advice, () -> anonymous.send(session.createQueue(address), session.createMessage()));
                });
    }

    @Test
    void aVirtualTopicWorksWithTheSubscriptionThatTheErrorNames() throws Exception {
        String source = "VirtualTopic." + name;
        Queue copies = session.createQueue("Consumer.A." + source);
        String terms = "TOPICSTR('" + source + "') DEST('" + copies.getQueueName() + "')";
        assertRefused(terms, () -> session.createConsumer(copies));
        Node.mqsc("DEFINE QLOCAL('" + copies.getQueueName() + "')", "DEFINE SUB(" + name + ") " + terms);
        send(session, session.createTopic(source), "a");
        expectOnly(copies, "a");
    }

    @Test
    void aScheduledMessageWaitsAndARepeatedOneIsRefused() throws Exception {
        MessageProducer producer = session.createProducer(queue);
        Message message = session.createTextMessage("later");
        message.setLongProperty("AMQ_SCHEDULED_DELAY", 3_600_000);
        producer.send(message);
        send(session, queue, "now");
        expectOnly(queue, "now");
        message.setIntProperty("AMQ_SCHEDULED_REPEAT", 3);
        assertRefused("delivery delay", () -> producer.send(message));
    }

    @Test
    void aSenderForIbmMqGetsItsConfirmationOfArrival() throws Exception {
        Queue reports = session.createTemporaryQueue();
        Message message = session.createTextMessage("a");
        message.setJMSReplyTo(reports);
        message.setJMSCorrelationID("other");
        message.setIntProperty("JMS_IBM_Report_COA", 256);
        session.createProducer(session.createQueue("queue:///" + name + "?targetClient=1")).send(message);
        Message report = receive(session.createConsumer(reports, "JMS_IBM_Feedback = 259"));
        assertEquals(message.getJMSMessageID(), report.getJMSCorrelationID());
        assertEquals(4, report.getIntProperty("JMS_IBM_MsgType"));
        expectOnly(queue, "a");
    }

    @Test
    void aSelectorSeesExpirationAndReservedNames() throws Exception {
        Message message = session.createTextMessage("a");
        message.setStringProperty("JMSXAppID", "app");
        message.setIntProperty("mqCount", 1);
        session.createProducer(queue).send(message, DeliveryMode.PERSISTENT, 4, 3_600_000);
        String selector = "JMSXAppID = 'app' AND mqCount = 1 AND JMSExpiration = " + message.getJMSExpiration();
        assertNotNull(session.createConsumer(queue, selector).receiveNoWait());
    }

    /** The test that starts this class checks the log. */
    @Test
    void aCorrectProgramGoesOnWithAWarning() throws Exception {
        Topic literal = session.createTopic("Paris, France");
        MessageConsumer consumer = session.createConsumer(literal, "AMQSize IS NULL");
        Message message = session.createTextMessage("a");
        message.setStringProperty("_AMQ_LVQ_NAME", "key");
        session.createProducer(literal).send(message);
        session.createProducer(literal).send(message);
        expectOnly(consumer, "a", "a");
    }
}
