package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.FerryConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsNoTxTransactionContext;
import org.apache.qpid.jms.JmsSendTimedOutException;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.provider.Provider;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The question that precedes the repeat of a send, on a uniform cluster. Only the member that the relay leads to can be asked. */
class Repeats {
    private Relay relay;
    private Queue queue;
    private FerryConnectionFactory factory;

    @BeforeEach
    void configure() throws Exception {
        relay = new Relay();
        queue = Site.queue("");
        factory = Site.factory(Site.table(Site.entry(relay.address(), "")), "*QM1");
        // A client id without subscriptions does not return to its member.
        factory.setClientID(queue.toString());
        factory.setInDoubtTimeout(-1);
    }

    @AfterEach
    void closeRelay() throws Exception {
        relay.close();
    }

    /** Loses a send on its way to QM1, and reconnects to QM2. */
    private Future<Void> sendAndLeaveQm1(Connection connection) throws Exception {
        Session session = connection.createSession();
        MessageProducer producer = session.createProducer(queue);
        relay.loseRequests();
        Future<Void> send = Site.inBackground(() -> {
            producer.send(session.createTextMessage("payment"));
            return null;
        });
        relay.awaitLoss();
        relay.leadTo(Site.listener(2, "mq"));
        relay.interrupt(connection);
        return send;
    }

    private static Throwable failureOf(Future<Void> send) {
        return assertThrows(ExecutionException.class, () -> send.get(Site.PATIENCE, TimeUnit.MILLISECONDS)).getCause();
    }

    private static boolean isAsking() {
        return Thread.getAllStackTraces().values().stream().flatMap(Stream::of).anyMatch(frame -> "io.ferrymq.jms.Outcomes".equals(frame.getClassName()));
    }

    @Test
    void regressionTheMemberThatGotARepeatIsAskedBeforeTheNext() throws Exception {
        factory.setInDoubtTimeout(8000);
        try (Connection connection = factory.createConnection(); JMSContext second = Site.factory(Site.CCDT, "QM2").createContext()) {
            Future<Void> send = sendAndLeaveQm1(connection);
            relay.loseAnswersOfOldest();
            relay.leadTo(Site.listener(1, "mq"));
            assertEquals("payment", second.createConsumer(queue).receiveBody(String.class, Site.PATIENCE));
            relay.interrupt(connection);
            JMSException doubt = assertInstanceOf(JMSException.class, failureOf(send));
            assertTrue(doubt.getMessage().startsWith("9002: QM2 may have stored"), doubt::toString);
        }
    }

    @Test
    void regressionAnAnswerDuringAReconnectDoesNotEndTheNewConnection() throws Exception {
        try (Connection connection = factory.createConnection()) {
            Future<Void> send = sendAndLeaveQm1(connection);
            Site.await("the question", Repeats::isAsking);
            AtomicInteger reconnects = new AtomicInteger();
            CompletableFuture<Void> answered = new CompletableFuture<>();
            ((JmsSession) connection.createSession()).setTransactionContext(new JmsNoTxTransactionContext() {
                @Override
                public void onConnectionRecovery(Provider provider) {
                    reconnects.incrementAndGet();
                    answered.join();
                }
            });
            try {
                relay.cut();
                Site.await("the reconnect", () -> reconnects.get() > 0);
                relay.leadTo(Site.listener(1, "mq"));
                Site.await("the answer", () -> !isAsking());
            } finally {
                answered.complete(null);
            }
            send.get();
            assertEquals(1, reconnects.get());
        }
    }

    @Test
    void regressionSendTimeoutEndsTheQuestion() throws Exception {
        factory.setSendTimeout(5000);
        try (Connection connection = factory.createConnection()) {
            assertInstanceOf(JmsSendTimedOutException.class, failureOf(sendAndLeaveQm1(connection)));
            Site.await("the end of the question", () -> !isAsking());
        }
    }

    @Test
    void regressionTheQuestionEndsWithItsConnection() throws Exception {
        Future<Void> send;
        try (Connection connection = factory.createConnection()) {
            send = sendAndLeaveQm1(connection);
            Site.await("the question", Repeats::isAsking);
        }
        assertInstanceOf(JMSException.class, failureOf(send));
        Site.await("the end of the question", () -> !isAsking());
    }
}
