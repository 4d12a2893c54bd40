package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.CommitInDoubtException;
import io.ferrymq.jms.FerryConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.QueueConnection;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Enumeration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsMessageConsumer;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.Test;

/** What commit() and send() say after their connection has failed. */
class Commits {
    static Future<Void> commit(Session session) {
        return Site.inBackground(() -> {
            session.commit();
            return null;
        });
    }

    static Session send(Connection connection, Queue queue) throws JMSException {
        ((JmsConnection) connection).setForceSyncSend(true);
        Session session = connection.createSession(Session.SESSION_TRANSACTED);
        session.createProducer(queue).send(session.createTextMessage("payment"));
        return session;
    }

    @Test
    void aCommitWhoseAnswerIsLostReturns() throws Exception {
        Queue queue = Site.queue("");
        try (Relay relay = new Relay(); Connection connection = relay.factory().createConnection()) {
            Session session = send(connection, queue);
            relay.loseAnswers();
            Future<Void> commit = commit(session);
            assertEquals("payment", Site.text(Site.take(queue)));
            relay.interrupt(connection);
            commit.get();
            session.createProducer(queue).send(session.createTextMessage("next"));
            session.commit();
            assertEquals(List.of("next"), Site.drain(queue));
        }
    }

    @Test
    void aTransactedSessionSurvivesASecondFailureAtAnyStepOfItsReconnect() throws Exception {
        Queue queue = Site.queue("");
        try (Relay relay = new Relay(); Connection connection = relay.factory().createConnection()) {
            connection.start();
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            MessageProducer producer = session.createProducer(queue);
            MessageConsumer consumer = session.createConsumer(queue);
            boolean wasCut = true;
            for (int answer = 1; wasCut; answer++) {
                wasCut = relay.interruptTwice(connection, answer);
                assertTrue(wasCut || answer > 3, "a reconnect has several answers");
                // The second cut may have followed the reconnect. This call waits for the next one.
                connection.createSession().close();
                session.rollback();
                producer.send(session.createTextMessage("payment " + answer));
                session.commit();
                assertEquals("payment " + answer, Site.text(consumer.receive(Site.PATIENCE)));
                session.commit();
            }
        }
    }

    @Test
    void aCommitThatNeverArrivedIsRolledBack() throws Exception {
        Queue queue = Site.queue("");
        try (Relay relay = new Relay(); Connection connection = relay.factory().createConnection()) {
            Session session = send(connection, queue);
            relay.loseRequests();
            Future<Void> commit = commit(session);
            relay.awaitLoss();
            relay.interrupt(connection);
            assertInstanceOf(TransactionRolledBackException.class, assertThrows(ExecutionException.class, commit::get).getCause());
            Session interrupted = send(connection, queue);
            relay.interrupt(connection);
            assertThrows(TransactionRolledBackException.class, interrupted::commit);
            assertEquals(List.of(), Site.drain(queue));
        }
    }

    @Test
    void onlyItsOwnQueueManagerEndsTheDoubt() throws Exception {
        Queue queue = new JmsQueue("ORDERS");
        try (Relay relay = new Relay()) {
            FerryConnectionFactory factory = Site.factory(Site.table(Site.entry(relay.address(), ""), Site.entry(Site.listener(2, "mq"), "")), "*QM1");
            factory.setInDoubtTimeout(8000);
            CommitInDoubtException doubt;
            try (Connection connection = factory.createConnection()) {
                Session session = send(connection, queue);
                relay.loseAnswers();
                Future<Void> commit = commit(session);
                Site.take(queue);
                relay.leadTo(null);
                relay.interrupt(connection);
                doubt = assertInstanceOf(CommitInDoubtException.class, assertThrows(ExecutionException.class, commit::get).getCause());
            }
            assertEquals("9002", doubt.getErrorCode());
            relay.leadTo(Site.listener(1, "mq"));
            assertTrue(doubt.resolve());
        }
    }

    /** Receives before and after a reconnect, fails to commit, and then commits each message of the queue. Returns them, sorted. */
    private static List<String> consumedAfterBrokenTransaction(Relay relay, Connection connection, Queue queue) throws Exception {
        Site.put(queue, "a", "b", "c");
        Session session = connection.createSession(Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(queue);
        connection.start();
        consumer.receive(Site.PATIENCE);
        relay.interrupt(connection);
        consumer.receive(Site.PATIENCE);
        Method buffered = JmsMessageConsumer.class.getDeclaredMethod("getMessageQueueSize");
        assertTrue(buffered.trySetAccessible());
        Site.await("the prefetch", () -> buffered.invoke(consumer).equals(2));
        assertThrows(TransactionRolledBackException.class, session::commit);
        List<String> committed = new ArrayList<>();
        while (Set.copyOf(committed).size() < 3 || !Site.mqsc("DISPLAY QLOCAL(" + queue + ") CURDEPTH").contains("CURDEPTH(0)")) {
            String text = Site.text(consumer.receive(Site.PATIENCE));
            session.commit();
            committed.add(text);
        }
        return committed.stream().sorted().toList();
    }

    @Test
    void regressionABrokenTransactionLeavesNoReturnedMessageInTheBuffer() throws Exception {
        try (Relay relay = new Relay(); Connection connection = relay.factory().createConnection()) {
            assertEquals(List.of("a", "b", "c"), consumedAfterBrokenTransaction(relay, connection, Site.queue("")));
        }
    }

    /** Loses the answer to a send, and reconnects to a node. Returns the send's error code, or "stored". */
    static String repeatAt(int node, Relay relay, FerryConnectionFactory factory, Queue queue, boolean hasId) throws Exception {
        relay.leadTo(Site.listener(1, "mq"));
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(queue);
            producer.setDisableMessageID(!hasId);
            relay.loseAnswers();
            Future<String> result = Site.inBackground(() -> {
                try {
                    producer.send(session.createTextMessage("payment"));
                    return "stored";
                } catch (JMSException failure) {
                    return failure.getErrorCode();
                }
            });
            assertEquals("payment", Site.text(Site.take(queue)));
            relay.leadTo(Site.listener(node, "mq"));
            relay.interrupt(connection);
            String code = result.get();
            connection.start();
            Assertions.assertNull(session.createConsumer(queue).receiveNoWait());
            return code;
        }
    }

    @Test
    void regressionASendIsRepeatedOnlyWhereItIsRecognised() throws Exception {
        Queue queue = new JmsQueue("ORDERS");
        try (Relay relay = new Relay()) {
            FerryConnectionFactory factory = Site.factory(Site.table(Site.entry(relay.address(), "")), "*QM1");
            assertEquals("stored", repeatAt(1, relay, factory, queue, true));
            assertEquals("9002", repeatAt(2, relay, factory, queue, true));
            assertEquals("9002", repeatAt(1, relay, factory, queue, false));
        }
    }

    @Test
    void regressionAReceiveKeepsItsTimeoutDuringAnOutage() throws Exception {
        Queue queue = Site.queue("");
        for (int prefetch : List.of(0, 10)) {
            try (Relay relay = new Relay(); Connection connection = withPrefetch(relay.factory(), prefetch).createConnection()) {
                Session session = connection.createSession(Session.SESSION_TRANSACTED);
                MessageConsumer consumer = session.createConsumer(queue);
                connection.start();
                relay.leadTo(null);
                relay.cutAndAwaitAttempt();
                Site.put(queue, "late");
                Assertions.assertNull(consumer.receive(100));
                Assertions.assertNull(consumer.receiveNoWait());
                session.commit();
                relay.leadTo(Site.listener(1, "mq"));
                assertEquals("late", Site.text(consumer.receive(Site.PATIENCE)));
                session.commit();
            }
        }
        assertEquals(List.of(), Site.drain(queue));
    }

    private static FerryConnectionFactory withPrefetch(FerryConnectionFactory factory, int messages) {
        ((JmsDefaultPrefetchPolicy) factory.getPrefetchPolicy()).setAll(messages);
        return factory;
    }

    @Test
    void aBrowserDoesNotEndAtAnOutage() throws Exception {
        Queue queue = Site.queue("");
        Site.put(queue, "waiting");
        try (Relay relay = new Relay(); Connection connection = withPrefetch(relay.factory(), 0).createConnection()) {
            connection.start();
            Enumeration<?> messages = connection.createSession().createBrowser(queue).getEnumeration();
            relay.leadTo(null);
            relay.cutAndAwaitAttempt();
            Future<Boolean> hasMessage = Site.inBackground(messages::hasMoreElements);
            relay.cutAndAwaitAttempt();
            relay.cutAndAwaitAttempt();
            relay.leadTo(Site.listener(1, "mq"));
            assertTrue(hasMessage.get());
        }
    }

    @Test
    void aRefusedCommitNamesItsCause() throws Exception {
        Queue queue = Site.queue("MAXMSGL(10)");
        try (QueueConnection connection = Site.factory().createQueueConnection()) {
            Session session = connection.createQueueSession(true, 0);
            session.createProducer(queue).send(session.createTextMessage("x".repeat(100)));
            Site.fails("2003", "2030", session::commit);
        }
    }

    @Test
    void regressionOnlyATransactionWithWorkIsLostWithItsConnection() throws Exception {
        Queue queue = Site.queue("");
        try (Relay relay = new Relay(); Connection connection = relay.factory().createConnection()) {
            Session busy = send(connection, queue);
            Session idle = connection.createSession(Session.SESSION_TRANSACTED);
            MessageProducer producer = idle.createProducer(queue);
            relay.leadTo(null);
            relay.cutAndAwaitAttempt();
            Site.fails("2003", "the connection to QM1 was lost", busy::commit);
            idle.commit();
            Future<Void> sending = Site.inBackground(() -> {
                producer.send(idle.createTextMessage("waited"));
                idle.commit();
                return null;
            });
            relay.cutAndAwaitAttempt();
            relay.leadTo(Site.listener(1, "mq"));
            sending.get();
            assertEquals(List.of("waited"), Site.drain(queue));
        }
    }
}
