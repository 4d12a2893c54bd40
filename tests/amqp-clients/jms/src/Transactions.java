import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import org.junit.jupiter.api.Test;

/** Transacted sessions. */
class Transactions extends Cases {
    @Test
    void sendsAppearAtCommitAndNeverAfterARollback() throws Exception {
        MessageConsumer subscriber = session.createConsumer(topic);
        Session sender = transacted();
        send(sender, queue, "rolled back");
        send(sender, topic, "rolled back");
        sender.rollback();
        send(sender, queue, "a", "b");
        send(sender, topic, "c");
        expectOnly(queue);
        expectOnly(subscriber);
        sender.commit();
        expectOnly(queue, "a", "b");
        expectOnly(subscriber, "c");
    }

    @Test
    void aReceiveAndASendCommitOrRollBackTogether() throws Exception {
        Queue results = define(name + ".RESULTS", "");
        send(session, queue, "a");
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        expect(consumer, "a", 1);
        send(worker, results, "first attempt");
        worker.rollback();
        expect(consumer, "a", 2);
        send(worker, results, "second attempt");
        worker.commit();
        worker.close();
        expectOnly(queue);
        expectOnly(results, "second attempt");
    }

    @Test
    void aRollbackCountsOnlyForReceivedMessagesAndKeepsTheOrder() throws Exception {
        send(session, queue, "a", "b", "prefetched");
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        for (int attempt = 1; attempt <= 3; attempt++) {
            expect(consumer, "a", attempt);
            expect(consumer, "b", attempt);
            worker.rollback();
        }
        expect(consumer, "a", 4);
        expect(consumer, "b", 4);
        expect(consumer, "prefetched", 1);
    }

    @Test
    void aReceiveIsCommittedAfterItsConsumerClosed() throws Exception {
        send(session, queue, "a", "prefetched");
        Session worker = transacted();
        try (MessageConsumer consumer = worker.createConsumer(queue)) {
            expect(consumer, "a", 1);
        }
        worker.commit();
        MessageConsumer next = session.createConsumer(queue);
        expect(next, "prefetched", 1);
        expectOnly(next);
    }

    @Test
    void closingASessionOrAConnectionRollsBack() throws Exception {
        send(session, queue, "a");
        try (Session worker = transacted()) {
            expect(worker.createConsumer(queue), "a", 1);
            send(worker, queue, "uncommitted");
        }
        try (Connection other = connect()) {
            Session worker = other.createSession(Session.SESSION_TRANSACTED);
            expect(worker.createConsumer(queue), "a", 2);
            send(worker, queue, "uncommitted");
        }
        MessageConsumer consumer = session.createConsumer(queue);
        expect(consumer, "a", 3);
        expectOnly(consumer);
    }

    @Test
    void theSessionsOfAConnectionHaveSeparateTransactions() throws Exception {
        Session first = transacted();
        Session second = transacted();
        send(first, queue, "first");
        send(second, queue, "second");
        second.commit();
        first.rollback();
        first.commit();
        expectOnly(queue, "second");
    }

    @Test
    void aRefusedSendMakesTheCommitRollBack() throws Exception {
        Queue full = define(name + ".FULL", "MAXDEPTH(1)");
        send(session, queue, "input");
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        expect(consumer, "input", 1);
        send(worker, full, "fits", "too many");
        String text = assertThrows(TransactionRolledBackException.class, worker::commit).getMessage();
        assertTrue(text.contains("2053 MQRC_Q_FULL: " + name + ".FULL"), text);
        expect(consumer, "input", 2);
        send(worker, full, "next");
        worker.commit();
        expectOnly(full, "next");
    }

    @Test
    void theDeadLetterNamesTheSendThatFailedItsCommit() throws Exception {
        Queue full = define(name + ".FULL", "MAXDEPTH(0)");
        backoutAfter(1);
        send(session, queue, "input");
        Session worker = transacted();
        expect(worker.createConsumer(queue), "input", 1);
        send(worker, full, "reply");
        assertThrows(TransactionRolledBackException.class, worker::commit);
        Node.eventually("1", () -> Node.attribute("DISPLAY QLOCAL(" + name + ".BACKOUT)", "CURDEPTH"));
        String shown = Node.ferrymq("dlq", "browse", name + ".BACKOUT", "-o", "json");
        assertTrue(shown.contains("MQRC_Q_FULL") && shown.contains(name + ".FULL"), shown);
    }
}
