import jakarta.jms.*;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The acknowledge modes of JMS, and the two that Qpid JMS adds. */
class Acknowledgements extends Cases {
    private static final int NO_ACKNOWLEDGE = 100;
    private static final int INDIVIDUAL_ACKNOWLEDGE = 101;

    @ParameterizedTest(name = "mode {0}")
    @ValueSource(ints = {Session.AUTO_ACKNOWLEDGE, Session.DUPS_OK_ACKNOWLEDGE})
    void aReceivedMessageIsRemovedAndAPrefetchedOneReturns(int mode) throws Exception {
        send(session, queue, "a", "prefetched");
        try (Session worker = connection.createSession(mode)) {
            expect(worker.createConsumer(queue), "a", 1);
        }
        MessageConsumer next = session.createConsumer(queue);
        expect(next, "prefetched", 1);
        expectOnly(next);
    }

    @Test
    void closingASessionCountsOneFailureForEachUnacknowledgedMessage() throws Exception {
        send(session, queue, "a", "b", "c", "prefetched");
        try (Session worker = connection.createSession(Session.CLIENT_ACKNOWLEDGE)) {
            MessageConsumer consumer = worker.createConsumer(queue);
            expect(consumer, "a", 1);
            expect(consumer, "b", 1).acknowledge();
            expect(consumer, "c", 1);
        }
        MessageConsumer next = session.createConsumer(queue);
        expect(next, "c", 2);
        expect(next, "prefetched", 1);
        expectOnly(next);
    }

    @Test
    void recoverRedeliversInTheClientAndIgnoresBothresh() throws Exception {
        Queue backout = backoutAfter(2);
        send(session, queue, "a");
        try (Session worker = connection.createSession(Session.CLIENT_ACKNOWLEDGE)) {
            MessageConsumer consumer = worker.createConsumer(queue);
            for (int attempt = 1; attempt <= 3; attempt++) {
                expect(consumer, "a", attempt);
                worker.recover();
            }
            expect(consumer, "a", 4).acknowledge();
        }
        expectOnly(queue);
        expectOnly(backout);
    }

    @Test
    void anIndividualAcknowledgementRemovesOneMessage() throws Exception {
        send(session, queue, "a", "b");
        try (Session worker = connection.createSession(INDIVIDUAL_ACKNOWLEDGE)) {
            MessageConsumer consumer = worker.createConsumer(queue);
            expect(consumer, "a", 1);
            expect(consumer, "b", 1).acknowledge();
        }
        expectOnly(queue, "a");
    }

    @Test
    void withoutAcknowledgementsAMessageIsRemovedWhenItIsSent() throws Exception {
        send(session, queue, "a");
        try (Session worker = connection.createSession(NO_ACKNOWLEDGE)) {
            expect(worker.createConsumer(queue), "a", 1);
        }
        expectOnly(queue);
    }
}
