package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.IllegalStateRuntimeException;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Topic;
import jakarta.jms.TransactionInProgressRuntimeException;
import jakarta.jms.XAConnection;
import jakarta.jms.XAJMSContext;
import jakarta.jms.XASession;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.URL;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The XA calls and their error codes. */
class Branches {
    private Relay relay;
    private Queue in;
    private Queue out;
    private Xid xid;
    private XAConnection connection;
    private XASession session;
    private XAResource resource;

    @BeforeEach
    void connect() throws Exception {
        relay = new Relay();
        in = Site.queue("");
        out = Site.queue("");
        xid = new TestXid(in.toString());
        connection = relay.factory().createXAConnection();
        session = connection.createXASession();
        resource = session.getXAResource();
        connection.start();
    }

    @AfterEach
    void noBranchIsLeft() throws Exception {
        connection.close();
        List<String> left = recovered();
        relay.close();
        assertEquals(List.of(), left);
    }

    private List<String> recovered() throws XAException {
        return Stream.of(resource.recover(XAResource.TMSTARTRSCAN)).map(Xid::toString).toList();
    }

    private void transfer(XASession through, Xid id, String text) throws Exception {
        Site.put(in, text);
        through.getXAResource().start(id, XAResource.TMNOFLAGS);
        try (MessageConsumer consumer = through.createConsumer(in); MessageProducer producer = through.createProducer(out)) {
            producer.send(consumer.receive(Site.PATIENCE));
        }
        through.getXAResource().end(id, XAResource.TMSUCCESS);
    }

    private void holds(String atIn, String atOut) {
        assertEquals(List.of(atIn, atOut), List.of(String.join(",", Site.drain(in)), String.join(",", Site.drain(out))));
    }

    private static void fails(int code, Executable call) {
        XAException failure = assertThrows(XAException.class, call);
        assertEquals(code, failure.errorCode, failure::toString);
    }

    @Test
    void aPreparedBranchOutlivesItsSessionAndConnection() throws Exception {
        Xid other = new TestXid(in + "b");
        transfer(session, other, "returned");
        resource.prepare(other);
        transfer(session, xid, "moved");
        session.close();
        assertEquals(XAResource.XA_OK, resource.prepare(xid));
        assertThrows(JMSException.class, session::createMessage);
        connection.close();
        holds("", "");
        assertEquals(Set.of(xid.toString(), other.toString()), Set.copyOf(recovered()));
        try (XAJMSContext context = Site.factory().createXAContext()) {
            context.getXAResource().commit(xid, false);
            context.getXAResource().rollback(other);
        }
        holds("returned", "moved");
    }

    @Test
    void onePhaseSuspendedAndEmptyBranches() throws Exception {
        try (XAJMSContext context = Site.factory().createXAContext()) {
            XAResource own = context.getXAResource();
            own.start(xid, XAResource.TMNOFLAGS);
            own.end(xid, XAResource.TMSUSPEND);
            assertThrows(IllegalStateRuntimeException.class, () -> context.createProducer().send(out, "suspended"));
            own.start(xid, XAResource.TMRESUME);
            context.createProducer().send(out, "resumed");
            assertThrows(TransactionInProgressRuntimeException.class, context::commit);
            own.end(xid, XAResource.TMSUCCESS);
            own.commit(xid, true);
        }
        resource.start(xid, XAResource.TMNOFLAGS);
        resource.end(xid, XAResource.TMSUCCESS);
        assertEquals(XAResource.XA_RDONLY, resource.prepare(xid));
        holds("", "resumed");
    }

    @Test
    void wrongCallsGetTheirCodesAndChangeNoOtherBranch() throws Exception {
        Site.fails("2058", "*ANY", () -> Site.factory(Site.CCDT, "*ANY").createXAConnection());
        Xid unknown = new TestXid(in + "unknown");
        transfer(session, xid, "first");
        fails(XAException.XAER_NOTA, () -> resource.prepare(unknown));
        fails(XAException.XAER_NOTA, () -> resource.commit(unknown, true));
        fails(XAException.XAER_NOTA, () -> resource.commit(unknown, false));
        fails(XAException.XAER_NOTA, () -> resource.rollback(unknown));
        fails(XAException.XAER_NOTA, () -> resource.forget(unknown));
        fails(XAException.XAER_INVAL, () -> resource.rollback(new TestXid("x".repeat(65))));
        fails(XAException.XAER_INVAL, () -> resource.recover(XAResource.TMJOIN));
        fails(XAException.XAER_DUPID, () -> resource.start(xid, XAResource.TMNOFLAGS));
        fails(XAException.XAER_PROTO, () -> resource.start(unknown, XAResource.TMNOFLAGS));
        fails(XAException.XAER_PROTO, () -> resource.commit(xid, false));
        resource.prepare(xid);
        fails(XAException.XAER_PROTO, () -> resource.prepare(xid));
        fails(XAException.XAER_PROTO, () -> resource.forget(xid));
        XASession second = connection.createXASession();
        transfer(second, xid, "repeated");
        fails(XAException.XAER_DUPID, () -> second.getXAResource().prepare(xid));
        second.getXAResource().rollback(xid);
        resource.commit(xid, false);
        fails(XAException.XAER_NOTA, () -> resource.commit(xid, false));
        holds("repeated", "first");
        transfer(session, unknown, "late");
        fails(XAException.XA_RBROLLBACK, () -> resource.prepare(unknown));
        holds("late", "");
    }

    @Test
    void noWorkOfATimedOutBranchJoinsTheNext() throws Exception {
        MessageProducer producer = session.createProducer(out);
        resource.setTransactionTimeout(1);
        resource.start(xid, XAResource.TMNOFLAGS);
        Site.fails("2003", "timed out", () -> Site.await("the timeout", () -> {
            producer.send(session.createTextMessage("slow"));
            return false;
        }));
        resource.end(xid, XAResource.TMSUCCESS);
        fails(XAException.XA_RBTIMEOUT, () -> resource.prepare(xid));
        resource.setTransactionTimeout(0);
        Site.put(in, "untouched");
        try (MessageConsumer consumer = session.createConsumer(in)) {
            Site.fails(null, "no active transaction", () -> consumer.receive(Site.PATIENCE));
            Site.fails(null, "no active transaction", () -> producer.send(session.createTextMessage("after")));
        }
        holds("untouched", "");
        transfer(session, xid, "next");
        resource.commit(xid, true);
        holds("", "next");
    }

    @Test
    void aBranchThatLacksWorkIsNotPrepared() throws Exception {
        transfer(session, xid, "interrupted");
        relay.interrupt(connection);
        fails(XAException.XA_RBCOMMFAIL, () -> resource.prepare(xid));
        assertEquals("interrupted", Site.text(Site.take(in)));
        Site.mqsc("ALTER QLOCAL(" + out + ") MAXMSGL(1)");
        transfer(session, xid, "refused");
        fails(XAException.XA_RBROLLBACK, () -> resource.prepare(xid));
        holds("refused", "");
    }

    @Test
    void lostAnswersOfBothPhasesAreSettled() throws Exception {
        // The first use of a control link needs an answer of its own.
        recovered();
        transfer(session, xid, "committed");
        resource.prepare(xid);
        relay.loseAnswers();
        Future<Void> commit = Site.inBackground(() -> {
            resource.commit(xid, false);
            return null;
        });
        Site.take(out);
        relay.interrupt(connection);
        commit.get();

        Xid held = new TestXid(in + "held");
        Xid lost = new TestXid(in + "lost");
        transfer(session, held, "held");
        resource.prepare(held);
        transfer(session, lost, "lost");
        relay.loseAnswers();
        Future<Integer> prepare = Site.inBackground(() -> resource.prepare(lost));
        Site.await("the prepare", () -> Site.ferrymq("xa", "list").toLowerCase(Locale.ROOT).contains(lost.toString()));
        relay.interrupt(connection);
        assertEquals(XAException.XA_RBCOMMFAIL, ((XAException) assertThrows(ExecutionException.class, prepare::get).getCause()).errorCode);
        resource.commit(held, false);
        holds("lost", "held");
    }

    @Test
    void anUnreachableQueueManagerIsNeitherAnErrorNorAnEmptyList() throws Exception {
        FerryXAConnectionFactory factory = relay.factory();
        factory.setInDoubtTimeout(0);
        try (XAJMSContext context = factory.createXAContext()) {
            XAResource own = context.getXAResource();
            relay.leadTo(null);
            relay.cut();
            fails(XAException.XAER_RMFAIL, () -> own.recover(XAResource.TMSTARTRSCAN));
            fails(XAException.XAER_RMFAIL, () -> own.commit(xid, false));
            relay.leadTo(Site.listener(1, "mq"));
        }
    }

    @Test
    void regressionARecoveryScanDoesNotHoldUpTheStop() throws Exception {
        FerryXAConnectionFactory factory = relay.factory();
        factory.setInDoubtTimeout(-1);
        try (XAJMSContext context = factory.createXAContext()) {
            XAResource own = context.getXAResource();
            relay.leadTo(null);
            relay.cutAndAwaitAttempt();
            factory.stopReconnecting();
            fails(XAException.XAER_RMFAIL, () -> own.recover(XAResource.TMSTARTRSCAN));
            relay.leadTo(Site.listener(1, "mq"));
        }
    }

    @Test
    void regressionABranchWithAConsumerEndsDuringAnOutage() throws Exception {
        Site.put(in, "a", "b");
        MessageConsumer consumer = session.createConsumer(in);
        resource.start(xid, XAResource.TMNOFLAGS);
        consumer.receive(Site.PATIENCE);
        resource.end(xid, XAResource.TMSUCCESS);
        relay.leadTo(null);
        relay.cut();
        resource.rollback(xid);
        relay.leadTo(Site.listener(1, "mq"));
        Site.await("the reconnect", () -> Site.mqsc("DISPLAY QSTATUS(" + in + ") IPPROCS").contains("IPPROCS(1)") && recovered().isEmpty());
        assertEquals(Set.of("a", "b"), Set.of(commitOne(consumer), commitOne(consumer)));
    }

    private String commitOne(MessageConsumer consumer) throws Exception {
        resource.start(xid, XAResource.TMNOFLAGS);
        String text = Site.text(consumer.receive(Site.PATIENCE));
        resource.end(xid, XAResource.TMSUCCESS);
        resource.commit(xid, true);
        return text;
    }

    @Test
    void regressionAnInterruptedRollbackLeavesNoConsumerStopped() throws Exception {
        Site.put(in, "a");
        MessageConsumer consumer = session.createConsumer(in);
        resource.start(xid, XAResource.TMNOFLAGS);
        consumer.receive(Site.PATIENCE);
        Thread.currentThread().interrupt();
        resource.rollback(xid);
        assertTrue(Thread.interrupted());
        assertEquals("a", commitOne(consumer));

        resource.start(xid, XAResource.TMNOFLAGS);
        relay.loseRequests();
        FutureTask<Void> rollback = new FutureTask<>(() -> {
            resource.rollback(xid);
            return null;
        });
        Thread reaper = new Thread(rollback);
        reaper.start();
        relay.awaitLoss();
        reaper.interrupt();
        relay.interrupt(connection);
        rollback.get();
        assertThrows(JMSException.class, consumer::receiveNoWait);
    }

    @Test
    void regressionTheMessageOfAListenerThatFailsBeforeItsBranchDoesNotJoinTheNext() throws Exception {
        Site.put(in, "fails", "works");
        BlockingQueue<String> committed = new LinkedBlockingQueue<>();
        AtomicBoolean hasFailed = new AtomicBoolean();
        try (MessageConsumer consumer = session.createConsumer(in)) {
            consumer.setMessageListener(message -> {
                if (!hasFailed.getAndSet(true)) {
                    throw new IllegalArgumentException("no transaction manager");
                }
                assertDoesNotThrow(() -> {
                    resource.start(xid, XAResource.TMNOFLAGS);
                    resource.end(xid, XAResource.TMSUCCESS);
                    resource.commit(xid, true);
                    committed.add(Site.text(message));
                });
            });
            assertEquals(List.of("fails", "works"), List.of(committed.take(), committed.take()));
        }
    }

    /** Spring's listener container does this under a transaction manager. */
    @Test
    void regressionEachBranchCanOpenTheSubscriptionAnew() throws Exception {
        Topic topic = session.createTopic("news/" + in);
        try (XAJMSContext context = Site.factory().createXAContext()) {
            context.setClientID(in.toString());
            context.createDurableConsumer(topic, "sub").close();
            List<String> texts = IntStream.range(0, 20).mapToObj(String::valueOf).toList();
            Site.put(topic, texts.toArray(new String[0]));
            for (String text : texts) {
                context.getXAResource().start(xid, XAResource.TMNOFLAGS);
                try (JMSConsumer consumer = context.createDurableConsumer(topic, "sub")) {
                    assertEquals(text, consumer.receiveBody(String.class, Site.PATIENCE));
                }
                context.getXAResource().end(xid, XAResource.TMSUCCESS);
                context.getXAResource().commit(xid, true);
            }
            context.unsubscribe("sub");
        }
    }

    @Test
    void aForcedOutcomeIsHeuristicUntilItIsForgotten() throws Exception {
        for (String verb : List.of("commit", "rollback")) {
            Xid id = new TestXid(in + verb);
            transfer(session, id, verb);
            resource.prepare(id);
            Site.ferrymq("xa", verb, id.toString(), "--yes");
            fails("commit".equals(verb) ? XAException.XA_HEURCOM : XAException.XA_HEURRB, () -> resource.commit(id, false));
            assertEquals(List.of(id.toString()), recovered());
            resource.forget(id);
        }
        holds("rollback", "commit");
    }

    @Test
    void operatorsSeeABranchAndCannotDeleteItsQueueManager() throws Exception {
        transfer(session, xid, "held");
        resource.prepare(xid);
        assertTrue(Site.ferrymq("xa", "list").toLowerCase(Locale.ROOT).contains(xid.toString()));
        awaitOneBranch("prepared");
        String refusal = Site.output(Site.as("admin", List.of(System.getenv("FERRYMQ_BIN"), "qmgr", "delete", "QM1", "--yes")), false);
        assertTrue(refusal.contains("XA"), refusal);
        Site.ferrymq("xa", "rollback", xid.toString(), "--yes");
        awaitOneBranch("heuristic");
        Site.ferrymq("xa", "forget", xid.toString(), "--yes");
        Site.await("both audit entries", () -> Site.ferrymq("log", "audit", "-o", "json").toLowerCase(Locale.ROOT).split(xid.toString()).length > 2);
        holds("held", "");
    }

    private static void awaitOneBranch(String state) throws Exception {
        InetSocketAddress address = Site.listener(1, "metrics");
        URL metrics = URI.create("http://" + address.getHostString() + ":" + address.getPort() + "/metrics").toURL();
        Site.await("the metrics", () -> {
            try (InputStream input = metrics.openStream()) {
                String text = new String(input.readAllBytes(), StandardCharsets.UTF_8);
                return text.lines().anyMatch(line -> line.matches("ferrymq_xa_branches\\{.*state=\"" + state + "\".*} 1(\\.0)?"))
                        && text.contains("ferrymq_xa_oldest_branch_age_seconds{");
            }
        });
    }

    @Test
    void recoverListsMoreThanOnePage() throws Exception {
        MessageProducer producer = session.createProducer(out);
        for (int i = 0; i < 201; i++) {
            Xid id = new TestXid(in + "." + i);
            resource.start(id, XAResource.TMNOFLAGS);
            producer.send(session.createTextMessage("x"));
            resource.end(id, XAResource.TMSUCCESS);
            resource.prepare(id);
        }
        for (Xid id : resource.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN)) {
            resource.commit(id, false);
        }
        assertEquals(201, Site.drain(out).size());
    }

    /** Moves a message in a session of another connection, which joins the branch. */
    private XAResource join(XAConnection other, String text) throws Exception {
        XASession guest = other.createXASession();
        other.start();
        Site.put(in, text);
        guest.getXAResource().start(xid, XAResource.TMJOIN);
        try (MessageConsumer consumer = guest.createConsumer(in)) {
            guest.createProducer(out).send(consumer.receive(Site.PATIENCE));
        }
        return guest.getXAResource();
    }

    @Test
    void regressionOneOutcomeCoversTheSessionsThatJoinABranch() throws Exception {
        for (boolean commits : List.of(true, false)) {
            transfer(session, xid, "first");
            XAResource guest;
            try (XAConnection other = Site.factory().createXAConnection()) {
                guest = join(other, "second");
                fails(XAException.XAER_PROTO, () -> resource.prepare(xid));
                guest.end(xid, XAResource.TMSUCCESS);
            }
            holds("", "");
            if (commits) {
                assertEquals(XAResource.XA_OK, guest.prepare(xid));
                guest.commit(xid, false);
                holds("", "first,second");
            } else {
                guest.rollback(xid);
                holds("first,second", "");
            }
            fails(XAException.XAER_NOTA, () -> connection.createXASession().getXAResource().start(xid, XAResource.TMJOIN));
        }
    }

    @Test
    void aBranchThatLosesEitherSessionCannotCommit() throws Exception {
        transfer(session, xid, "first");
        try (Relay second = new Relay(); XAConnection other = second.factory().createXAConnection()) {
            XAResource guest = join(other, "second");
            second.interrupt(other);
            fails(XAException.XA_RBCOMMFAIL, () -> guest.end(xid, XAResource.TMSUCCESS));
            fails(XAException.XA_RBROLLBACK, () -> guest.commit(xid, true));
            assertEquals(Set.of("first", "second"), Set.of(Site.text(Site.take(in)), Site.text(Site.take(in))));

            resource.start(xid, XAResource.TMNOFLAGS);
            resource.end(xid, XAResource.TMSUCCESS);
            XAResource next = join(other, "third");
            relay.interrupt(connection);
            fails(XAException.XA_RBROLLBACK, () -> next.end(xid, XAResource.TMSUCCESS));
            next.rollback(xid);
        }
        holds("third", "");
    }

    /** Atomikos sends this rollback. If it fails, the transaction stays in doubt and holds up the shutdown. */
    @Test
    void regressionTheRollbackAfterARefusedPrepareNeedsNoQueueManager() throws Exception {
        transfer(session, xid, "interrupted");
        relay.leadTo(null);
        relay.cutAndAwaitAttempt();
        fails(XAException.XA_RBCOMMFAIL, () -> resource.prepare(xid));
        resource.rollback(xid);
        relay.leadTo(Site.listener(1, "mq"));
        assertEquals("interrupted", Site.text(Site.take(in)));
    }
}
