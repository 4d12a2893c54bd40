import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Collections;
import java.util.Enumeration;
import java.util.HexFormat;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Consumers, selectors and operators see the same facts of a dead letter, and a live message has none. */
class DeadLetterFacts extends Cases {
    private static final String FACT = "JMS_FerryMQ_DeadLetter";
    private static final long HOUR = 3_600_000;

    private Message sendExpiring(Destination to) throws JMSException {
        Message message = session.createTextMessage("order");
        session.createProducer(to).send(message, DeliveryMode.PERSISTENT, 4, HOUR);
        return message;
    }

    private void rollBack(int times) throws JMSException {
        try (Session worker = transacted()) {
            MessageConsumer consumer = worker.createConsumer(queue);
            for (int attempt = 1; attempt <= times; attempt++) {
                expect(consumer, "order", attempt);
                worker.rollback();
            }
        }
    }

    private static void assertHas(String text, String... parts) {
        for (String part : parts) {
            assertTrue(text.contains(part), part + " is not in " + text);
        }
    }

    private static void assertNoFacts(Message message) throws JMSException {
        Enumeration<?> names = message.getPropertyNames();
        assertEquals(List.of(), Collections.list(names).stream().filter(it -> !it.toString().startsWith("JMSX")).toList());
    }

    @Test
    void aListenerWithTheClientsLimitSelectsADeadLetterAndSendsItAgain() throws Exception {
        Queue backout = backoutAfter(3);
        long expiration = sendExpiring(queue).getJMSExpiration();
        rollBack(3);
        String selector = ("_AMQ_ORIG_ADDRESS = '%2$s' AND %1$sQueue = '%2$s' AND %1$sAttempts = 3 AND originalExpiration = %3$s"
                + " AND dlqDeliveryFailureCause = %1$sCause AND originalDeliveryMode = 'PERSISTENT' AND JMSXDeliveryCount = 1")
                .formatted(FACT, name, expiration);
        Node.ferrymq("dlq", "browse", backout.getQueueName(), "--where", selector);
        Session limited = connect("jms.redeliveryPolicy.maxRedeliveries=2").createSession();
        Message dead = expect(limited.createConsumer(backout, selector), "order", 1);
        assertEquals(
                List.of(3, expiration, 0L, name),
                List.of(dead.getObjectProperty(FACT + "Attempts"), dead.getObjectProperty(FACT + "Expiration"),
                        dead.getJMSExpiration(), dead.getObjectProperty("_AMQ_ORIG_ADDRESS")));
        session.createProducer(queue).send(dead);
        assertNoFacts(expect(session.createConsumer(queue), "order", 1));
    }

    @Test
    void anOperatorRetriesByTheJmsIdAndTheConsumerIsToldTheNewExpiry() throws Exception {
        String backout = backoutAfter(1).getQueueName();
        Message sent = sendExpiring(queue);
        String id = sent.getJMSMessageID();
        rollBack(1);
        String expiry = Instant.ofEpochMilli(sent.getJMSExpiration()).toString().replace("Z", "");
        assertHas(Node.ferrymq("dlq", "show", id), "JMS message id: " + id, "Original expiry: " + expiry);
        assertHas(Node.ferrymq("dlq", "browse", backout), id);
        assertHas(Node.ferrymq("dlq", "log", "--id", id), backout);
        assertHas(Node.ferrymq("browse", backout, "--id", id, "-o", "ndjson"), "\"original_expiry\":\"" + expiry);
        Node.ferrymq("dlq", "retry", backout, "--id", id, "--yes");
        Message retried = expect(session.createConsumer(queue), "order", 1);
        assertTrue(retried.getJMSExpiration() > sent.getJMSExpiration());
        assertNoFacts(retried);
    }

    @Test
    void aPublicationAnswersToItsJmsIdOnTheQueueOfADefinedSubscription() throws Exception {
        backoutAfter(1);
        Node.mqsc("DEFINE SUB(%1$s) TOPICSTR('%1$s') DEST(%1$s)".formatted(name));
        String id = sendExpiring(topic).getJMSMessageID();
        rollBack(1);
        Node.ferrymq("dlq", "edit", id, "--body", "corrected");
        assertNoFacts(expect(session.createConsumer(queue), "corrected", 1));
    }

    @Test
    void theOriginOfASubscribersDeadLetterIsItsTopicAndSubscription() throws Exception {
        String dead = name + ".DEAD";
        Node.mqsc("DEFINE REDELIVERY('SYSTEM.TOPIC.%1$s') MAXFAIL(1) DLQMODE(SHARED) DLQNAME(%2$s)".formatted(name, dead));
        Session worker = connect("jms.clientID=" + name).createSession(Session.SESSION_TRANSACTED);
        MessageConsumer subscriber = worker.createDurableConsumer(topic, "sub");
        String id = sendExpiring(topic).getJMSMessageID();
        receive(subscriber);
        worker.rollback();
        String origin = "topic %1$s, subscription %1$s:sub".formatted(name);
        assertHas(Node.ferrymq("dlq", "groups"), origin);
        assertHas(Node.ferrymq("dlq", "show", id), "Origin: " + origin);
        assertHas(Node.ferrymq("dlq", "browse", dead, "--origin", origin), id);
        assertHas(Node.refusal("dlq", "browse", dead, "--origin", "subscription other's", "--where", "a IS NULL OR a = 1"), "1 examined");
        Message letter = receive(session.createConsumer(session.createQueue(dead), FACT + "Topic = '" + name + "'"));
        assertEquals(name + ":sub", letter.getStringProperty(FACT + "Subscription"));
        assertEquals(name, letter.getStringProperty("_AMQ_ORIG_ADDRESS"));
    }

    @ParameterizedTest(name = "CCSID {0}")
    @CsvSource({"819, 636166e9", "500, 83818651"})
    void textBehindAnMqdlhIsSelectedByItAndStaysText(int ccsid, String text, @TempDir Path folder) throws Exception {
        ByteBuffer data = ByteBuffer.allocate(176).put("DLH ".getBytes(US_ASCII)).putInt(1).putInt(2053);
        data.put("%-96s".formatted(name).getBytes(US_ASCII)).putInt(273).putInt(ccsid).put("MQSTR   ".getBytes(US_ASCII));
        data.putInt(6).put(" ".repeat(44).getBytes(US_ASCII)).put(HexFormat.of().parseHex(text));
        Node.ferrymq("put", name, "@" + Files.write(folder.resolve("letter"), data.array()), "--format", "MQDEAD");
        String selector = "%1$sQueue = '%2$s' AND %1$sReason = 2053 AND JMS_IBM_Format = 'MQSTR'".formatted(FACT, name);
        Node.ferrymq("dlq", "browse", name, "--where", selector);
        Message dead = receive(session.createConsumer(queue, selector));
        assertEquals("caf\u00e9", assertInstanceOf(TextMessage.class, dead).getText());
        assertEquals(2053, dead.getIntProperty(FACT + "Reason"));
    }
}
