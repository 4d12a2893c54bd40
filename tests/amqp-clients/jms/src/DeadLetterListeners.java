import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import org.junit.jupiter.api.Test;

/** A listener derives the name of its dead-letter queue, starts first, and is not stopped by one bad message. */
class DeadLetterListeners extends Cases {
    private void deadLetterAtOnce(String pattern) throws Exception {
        Node.mqsc("DEFINE REDELIVERY('" + pattern + "') MAXFAIL(1) DLQMODE(INDIVIDUAL)");
    }

    @Test
    void aListenerStartsBeforeTheFirstDeadLetter() throws Exception {
        deadLetterAtOnce(name);
        MessageConsumer listener = session.createConsumer(session.createQueue("DLQ." + name));
        send(session, queue, "bad");
        Session worker = transacted();
        receive(worker.createConsumer(queue));
        worker.rollback();
        expectOnly(listener, "bad");
    }

    @Test
    void aBadDeadLetterLetsTheNextOnePass() throws Exception {
        Queue backout = backoutAfter(1);
        send(session, backout, "bad", "good");
        Session worker = transacted();
        MessageConsumer listener = worker.createConsumer(backout);
        // The delay doubles, so it soon exceeds any pause of this program.
        for (int attempt = 1; receive(listener).getBody(String.class).equals("bad"); attempt++) {
            assertTrue(attempt < 8, "the bad message keeps the listener busy");
            worker.rollback();
        }
    }

    @Test
    void aDurableSubscribersQueueHasItsName() throws Exception {
        deadLetterAtOnce("SYSTEM.TOPIC." + name);
        Session worker = connect("jms.clientID=" + name).createSession(Session.SESSION_TRANSACTED);
        MessageConsumer subscriber = worker.createDurableConsumer(topic, "my sub");
        MessageConsumer listener = session.createConsumer(session.createQueue("DLQ.SUB." + name + ":my sub"));
        send(session, topic, "bad");
        receive(subscriber);
        worker.rollback();
        expectOnly(listener, "bad");
    }

    @Test
    void aNonDurableSubscribersDeadLetterIsPersistentAndReturnsByName() throws Exception {
        // This policy would discard a non-persistent message.
        Node.mqsc("DEFINE REDELIVERY('SYSTEM.TOPIC." + name + "') MAXFAIL(1) DLQMODE(INDIVIDUAL) NPDLQ(NO)");
        Session worker = transacted();
        MessageConsumer subscriber = worker.createSharedConsumer(topic, name);
        send(session, topic, "bad");
        receive(subscriber);
        worker.rollback();
        worker.close();
        String[] preview = {"dlq", "retry", "DLQ.TOPIC." + name, "--all", "--dry-run"};
        Node.eventually(false, () -> Node.mqsc("DISPLAY SUB('*')").contains(name));
        assertTrue(Node.refusal(preview).contains("0 of 1"));
        MessageConsumer successor = session.createSharedConsumer(topic, name);
        Node.ferrymq("dlq", "retry", "DLQ.TOPIC." + name, "--all", "--yes");
        expectOnly(successor, "bad");
    }
}
