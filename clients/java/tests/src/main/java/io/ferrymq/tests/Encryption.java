package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.JMSContext;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.XAJMSContext;
import java.util.List;
import java.util.UUID;
import javax.transaction.xa.XAResource;
import org.junit.jupiter.api.Test;

/** With a key in use, no file of a node has the body or a property of a JMS message. */
class Encryption {
    private final String body = UUID.randomUUID().toString();
    private final String card = UUID.randomUUID().toString();

    private void send(JMSContext context, Queue queue) {
        context.createProducer().setProperty("card", card).send(queue, body);
    }

    @Test
    void noFileHasASentCommittedOrPreparedMessage() throws Exception {
        Queue queue = Site.queue("");
        TestXid xid = new TestXid(queue.getQueueName());
        try (JMSContext plain = Site.factory().createContext();
            JMSContext local = Site.factory().createContext(JMSContext.SESSION_TRANSACTED);
            XAJMSContext global = Site.factory().createXAContext()) {
            send(plain, queue);
            send(local, queue);
            local.commit();
            XAResource resource = global.getXAResource();
            resource.start(xid, XAResource.TMNOFLAGS);
            send(global, queue);
            resource.end(xid, XAResource.TMSUCCESS);
            resource.prepare(xid);
            // The queue's name is not encrypted, which shows that the search reads the stores.
            Site.output(Site.as("admin", List.of("grep", "-rqsF", queue.getQueueName(), "node1/data")));
            assertEquals("", Site.output(Site.as("admin", List.of("grep", "-rlsF", "-e", body, "-e", card, ".")), false));
            resource.commit(xid, false);
        }
        for (int count = 0; count < 3; count++) {
            Message message = Site.take(queue);
            assertEquals(List.of(body, card), List.of(message.getBody(String.class), message.getStringProperty("card")));
        }
    }
}
