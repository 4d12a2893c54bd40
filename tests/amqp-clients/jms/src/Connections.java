import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import org.junit.jupiter.api.Test;

/** Client ids, and the temporary destinations that belong to a connection. */
class Connections extends Cases {
    @Test
    void aClientIdHasOneConnectionAtATime() throws Exception {
        Connection first = connect("jms.clientID=" + name);
        assertThrows(InvalidClientIDException.class, () -> connect("jms.clientID=" + name));
        send(first.createSession(), queue, "first");
        first.close();
        send(connect("jms.clientID=" + name).createSession(), queue, "second");
        expectOnly(queue, "first", "second");
    }

    @Test
    void aReplyReachesATemporaryQueueOrTopic() throws Exception {
        Session server = connect().createSession();
        MessageConsumer requests = server.createConsumer(queue);
        for (Destination replies : new Destination[] {session.createTemporaryQueue(), session.createTemporaryTopic()}) {
            MessageConsumer consumer = session.createConsumer(replies);
            Message request = session.createMessage();
            request.setJMSReplyTo(replies);
            session.createProducer(queue).send(request);
            Destination replyTo = receive(requests).getJMSReplyTo();
            assertEquals(replies, replyTo);
            send(server, replyTo, "named");
            server.createProducer(null).send(replyTo, server.createTextMessage("anonymous"));
            assertEquals(DeliveryMode.PERSISTENT, expect(consumer, "named", 1).getJMSDeliveryMode());
            expectOnly(consumer, "anonymous");
        }
    }

    /** A service that does not use JMS knows only the address. */
    @Test
    void aTemporaryTopicIsReachedByItsAddressAlone() throws Exception {
        TemporaryTopic replies = session.createTemporaryTopic();
        MessageConsumer consumer = session.createConsumer(replies);
        Session server = connect().createSession();
        Queue address = server.createQueue(replies.getTopicName());
        send(server, address, "named");
        server.createProducer(null).send(address, server.createTextMessage("anonymous"));
        expectOnly(consumer, "named", "anonymous");
        assertThrows(InvalidDestinationException.class, () -> server.createConsumer(address));
    }

    @Test
    void onlyItsConnectionConsumesFromATemporaryQueue() throws Exception {
        Queue byName = session.createQueue(session.createTemporaryQueue().getQueueName());
        Session other = connect().createSession();
        assertThrows(InvalidDestinationException.class, () -> other.createConsumer(byName));
        Topic topicByName = session.createTopic(session.createTemporaryTopic().getTopicName());
        assertThrows(InvalidDestinationException.class, () -> other.createConsumer(topicByName));
    }

    @Test
    void aConnectionWithAGeneratedIdReplacesItsPredecessor() throws Exception {
        String id = "jms.clientID=ID:" + java.util.UUID.randomUUID() + ":1";
        send(session, queue, "held");
        expect(connect(id).createSession(Session.CLIENT_ACKNOWLEDGE).createConsumer(queue), "held", 1);
        expect(connect(id).createSession().createConsumer(queue), "held", 2);
    }

    @Test
    void destinationOptionsAndModelQueuesAreRefused() throws Exception {
        for (String address : new String[] {"queue:///" + name + "?priority=1", "SYSTEM.DEFAULT.MODEL.QUEUE"}) {
            Queue refused = session.createQueue(address);
            String text = assertThrows(InvalidDestinationException.class, () -> session.createProducer(refused)).getMessage();
            assertTrue(text.contains("options are not supported") || text.contains("is a model queue"), text);
        }
    }

    @Test
    void aTemporaryQueueEndsWhenItIsDeletedOrItsConnectionCloses() throws Exception {
        Connection owner = connect();
        Session creator = owner.createSession();
        TemporaryQueue deleted = creator.createTemporaryQueue();
        TemporaryQueue left = creator.createTemporaryQueue();
        creator.close();
        send(session, deleted, "unread");
        send(session, left, "unread");
        deleted.delete();
        assertThrows(InvalidDestinationException.class, () -> owner.createSession().createConsumer(session.createQueue(deleted.getQueueName())));
        owner.close();
        assertTrue(Node.refusal("browse", left.getQueueName()).contains("2085"));
    }

    @Test
    void aTemporaryQueueTakesSeveralConsumersOfItsConnection() throws Exception {
        Queue replies = session.createTemporaryQueue();
        session.createConsumer(replies, "JMSCorrelationID = 'other'");
        send(session, replies, "reply");
        expectOnly(replies, "reply");
    }

    @Test
    void aLateReplyIsDiscardedAndItsRequestIsConsumed() throws Exception {
        TemporaryQueue replies = session.createTemporaryQueue();
        Message request = session.createMessage();
        request.setJMSReplyTo(replies);
        session.createProducer(queue).send(request);
        Session server = connect().createSession(Session.SESSION_TRANSACTED);
        MessageConsumer requests = server.createConsumer(queue);
        Destination replyTo = receive(requests).getJMSReplyTo();
        MessageProducer cached = server.createProducer(replyTo);
        cached.send(server.createTextMessage("uncommitted"));
        replies.delete();
        cached.send(server.createTextMessage("cached"));
        send(server, replyTo, "named");
        server.createProducer(null).send(replyTo, server.createTextMessage("anonymous"));
        server.commit();
        expectOnly(requests);
        Node.ferrymq("put", replies.getQueueName(), "native");
    }

    @Test
    void neitherANativeGetNorAWildcardTakesAReply() throws Exception {
        Queue replies = session.createTemporaryQueue();
        send(session, replies, "confidential");
        assertTrue(Node.refusal("get", replies.getQueueName()).contains("only the connection"));
        assertTrue(Node.ferrymq("browse", replies.getQueueName()).contains("confidential"));
        MessageConsumer wildcard = connect().createSession().createConsumer(session.createTopic("TEMP/#"));
        send(session, session.createTemporaryTopic(), "confidential");
        send(session, session.createTopic("TEMP/" + name), "public");
        expectOnly(wildcard, "public");
    }

    @Test
    void theSimplifiedApiSendsAndReceives() {
        try (JMSContext context = Node.factory().createContext()) {
            context.createProducer().send(queue, "a");
            assertEquals("a", context.createConsumer(queue).receiveBody(String.class, Node.PATIENCE));
        }
    }
}
