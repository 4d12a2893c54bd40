import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.util.HexFormat;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

/** Messages between JMS and the command line, which uses gRPC. */
class NativeInterfaces extends Cases {
    private static Future<String> start(String... arguments) {
        FutureTask<String> command = new FutureTask<>(() -> Node.ferrymq(arguments));
        new Thread(command).start();
        return command;
    }

    private static void assertContains(String output, String... parts) {
        for (String part : parts) {
            assertTrue(output.contains(part), part + " is not in " + output);
        }
    }

    @Test
    void aTextMessageIsMqstrWithItsHeadersAsProperties() throws Exception {
        Message message = session.createTextMessage("hello");
        message.setJMSCorrelationID("abc");
        message.setJMSType("order");
        message.setJMSReplyTo(session.createQueue("REPLIES"));
        message.setIntProperty("amount", 42);
        message.setStringProperty("JMSXGroupID", "g");
        session.createProducer(queue).send(message, DeliveryMode.PERSISTENT, 7, 0);
        String selector = "amount = 42 AND mcd.Msd = 'jms_text' AND mcd.Type = 'order' AND jms.Gid = 'g' AND jms.Cid = 'abc'"
                + " AND jms.Mid = '" + message.getJMSMessageID() + "' AND jms.Tms = " + message.getJMSTimestamp()
                + " AND Root.MQMD.Priority = 7 AND Root.MQMD.Persistence = 1";
        assertContains(Node.ferrymq("browse", name, "-o", "ndjson", "--where", selector), "\"MQSTR\"", "\"REPLIES\"");
        assertEquals("hello", Node.ferrymq("get", name, "--correl", "616263").strip());
    }

    @Test
    void aBytesMessageIsItsBytesAndAMapIsShownAsJson() throws Exception {
        BytesMessage bytes = session.createBytesMessage();
        bytes.writeBytes(new byte[] {'r', 'a', 'w'});
        MapMessage map = session.createMapMessage();
        map.setInt("amount", 42);
        MessageProducer producer = session.createProducer(queue);
        producer.send(bytes);
        producer.send(map);
        assertEquals("raw", Node.ferrymq("get", name));
        assertContains(Node.ferrymq("browse", name, "-o", "ndjson"), "\"MQAMQP\"", "{\"amount\":42}");
    }

    @Test
    void mqstrIsATextMessageAndAnyOtherFormatABytesMessage() throws Exception {
        String id = "07".repeat(24);
        Node.ferrymq("put", name, "hello", "--msgid", id, "--correl", "08".repeat(24), "--reply-to", "REPLIES",
                "--persistent", "--priority", "7", "--property", "amount=42:int16");
        Node.ferrymq("put", name, "raw", "--format", "OTHER");
        MessageConsumer consumer = session.createConsumer(queue);
        TextMessage text = (TextMessage) receive(consumer);
        assertEquals("hello", text.getText());
        assertEquals("ID:AMQP_BINARY:" + id, text.getJMSMessageID());
        assertEquals("08".repeat(24), HexFormat.of().formatHex(text.getJMSCorrelationIDAsBytes()));
        assertEquals(session.createQueue("REPLIES"), text.getJMSReplyTo());
        assertEquals(DeliveryMode.PERSISTENT, text.getJMSDeliveryMode());
        assertEquals(7, text.getJMSPriority());
        assertEquals((short) 42, text.getObjectProperty("amount"));
        assertArrayEquals(new byte[] {'r', 'a', 'w'}, ((BytesMessage) receive(consumer)).getBody(byte[].class));
    }

    @Test
    void aNativeServerAnswersAJmsRequest() throws Exception {
        Message request = session.createTextMessage("ping");
        Queue replies = session.createTemporaryQueue();
        request.setJMSReplyTo(replies);
        session.createProducer(queue).send(request);
        Node.ferrymq("reply", name, "--text", "pong", "--count", "1");
        Message reply = expect(session.createConsumer(replies, "JMSCorrelationID = '" + request.getJMSMessageID() + "'"), "pong", 1);
        assertEquals(request.getJMSMessageID(), reply.getJMSCorrelationID());
    }

    /** Answers the next request as an MQ program does: from its descriptor alone, and with its persistence. */
    private void answer(String copiedId) throws Exception {
        String request = Node.ferrymq("get", name, "-o", "ndjson");
        Node.ferrymq("put", field(request.substring(request.indexOf("\"reply_to\"")), "queue"), "pong", "--persistent", "--correl", field(request, copiedId));
    }

    private static String field(String json, String key) {
        return Pattern.compile('"' + key + "\":\"(.*?)\"").matcher(json).results().findFirst().orElseThrow().group(1);
    }

    private String request(Queue replies) throws JMSException {
        Message request = session.createTextMessage("ping");
        request.setJMSReplyTo(replies);
        request.setJMSCorrelationID("order-17");
        session.createProducer(queue).send(request);
        return request.getJMSMessageID();
    }

    @Test
    void theReplyOfAnMqServiceIsSelectedAmongHundredsOfOpenRequests() throws Exception {
        Node.mqsc("DEFINE QLOCAL('" + name + "-replies')");
        Queue replies = session.createQueue(name + "-replies");
        String id = request(replies);
        answer("message_id");
        String selector = ("JMSCorrelationID = '" + id + "0' OR ").repeat(300) + "JMSCorrelationID = '" + id + "'";
        assertEquals(id, receive(session.createConsumer(replies, selector)).getJMSCorrelationID());
    }

    @Test
    void aSelectorRestoresAnIdThatThisNodeNeverSaw() throws Exception {
        Node.ferrymq("put", name, "pong", "--correl", "783137");
        assertEquals("x17", receive(session.createConsumer(queue, "JMSCorrelationID IN ('x1', 'x17')")).getJMSCorrelationID());
    }

    @Test
    void aRequesterWithoutASelectorSeesItsIdsOnATemporaryQueue() throws Exception {
        Session other = connect().createSession();
        Queue replies = other.createTemporaryQueue();
        MessageConsumer consumer = other.createConsumer(replies);
        String id = request(replies);
        answer("message_id");
        assertEquals(id, receive(consumer).getJMSCorrelationID());
        request(replies);
        answer("correl_id");
        assertEquals("order-17", receive(consumer).getJMSCorrelationID());
    }

    @Test
    void aNativePublicationNamesItsTopicAndSenderAndCanBeForwarded() throws Exception {
        String selector = "JMSDestination LIKE '%/eu' AND JMSXAppID IS NOT NULL AND JMSMessageID IS NOT NULL AND JMSTimestamp > 0";
        MessageConsumer consumer = session.createConsumer(session.createTopic(name + "/#"), selector);
        Node.ferrymq("pub", name + "/eu", "x");
        Message message = receive(consumer);
        assertEquals(session.createTopic(name + "/eu"), message.getJMSDestination());
        assertNotNull(message.getStringProperty("JMSXUserID"));
        assertContains(message.getStringProperty("JMSXAppID"), "ferrymq");
        session.createProducer(queue).send(message);
        expectOnly(queue, "x");
    }

    @Test
    void aJmsServerAnswersANativeRequest() throws Exception {
        Future<String> requester = start("request", name, "ping", "--wait", "60s", "--timeout", "0");
        Message request = expect(session.createConsumer(queue), "ping", 1);
        Message reply = session.createTextMessage("pong");
        reply.setJMSCorrelationID(request.getJMSMessageID());
        session.createProducer(request.getJMSReplyTo()).send(reply);
        assertEquals("pong", requester.get().strip());
    }

    @Test
    void publicationsCrossInBothDirections() throws Exception {
        Queue subscribed = define(name + ".SUB", "");
        Node.mqsc("DEFINE SUB(" + name + ") TOPICSTR('" + name + "') DEST(" + subscribed.getQueueName() + ")");
        MessageConsumer consumer = session.createConsumer(topic);
        send(session, topic, "from JMS");
        assertEquals("from JMS", Node.ferrymq("get", subscribed.getQueueName()).strip());
        Node.ferrymq("pub", name, "native");
        expectOnly(consumer, "from JMS", "native");
    }
}
