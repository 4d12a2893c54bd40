package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.lang.reflect.Field;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.stream.Stream;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsLocalTransactionContext;
import org.apache.qpid.jms.JmsSession;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** After a prepare, the library commits the session's empty transaction in the background. These cases hold that commit up with a lock of Qpid JMS. */
class EmptyCommits {
    private Relay relay;
    private Queue in;
    private Queue out;
    private Xid first;
    private Xid second;
    private XAConnection connection;
    private XASession session;
    private XAResource resource;
    private MessageConsumer consumer;
    private MessageProducer producer;
    private ReentrantReadWriteLock lock;

    @BeforeEach
    void connect() throws Exception {
        relay = new Relay();
        in = Site.queue("");
        out = Site.queue("");
        first = new TestXid(in + "a");
        second = new TestXid(in + "b");
        connection = relay.factory().createXAConnection();
        session = connection.createXASession();
        resource = session.getXAResource();
        consumer = session.createConsumer(in);
        producer = session.createProducer(out);
        connection.start();
        Field field = JmsLocalTransactionContext.class.getDeclaredField("lock");
        assertTrue(field.trySetAccessible());
        lock = (ReentrantReadWriteLock) field.get(((JmsSession) session).getTransactionContext());
    }

    @AfterEach
    void close() throws Exception {
        if (lock.getReadHoldCount() > 0) {
            release();
        }
        // After a deadlock it would never return.
        Site.inBackground(() -> {
            connection.close();
            return null;
        }).get(Site.PATIENCE, TimeUnit.MILLISECONDS);
        relay.close();
    }

    private void transfer(Xid xid) throws Exception {
        resource.start(xid, XAResource.TMNOFLAGS);
        producer.send(consumer.receive(Site.PATIENCE));
        resource.end(xid, XAResource.TMSUCCESS);
    }

    /** Prepares the transfer of "a", and returns while its empty commit waits. */
    private void prepareFirst() throws Exception {
        Site.put(in, "a");
        transfer(first);
        lock.readLock().lock();
        assertEquals(XAResource.XA_OK, Site.inBackground(() -> resource.prepare(first)).get(Site.PATIENCE, TimeUnit.MILLISECONDS));
        Site.await("the empty commit", lock::hasQueuedThreads);
    }

    private void release() {
        lock.readLock().unlock();
    }

    /** Begins a call, and returns once it waits for the empty commit. */
    private Future<Void> waiting(Executable call) throws Exception {
        FutureTask<Void> task = new FutureTask<>(() -> assertDoesNotThrow(call), null);
        Thread thread = new Thread(task);
        thread.start();
        Site.await("the call", () -> task.isDone() || waitsForEmptyCommit(thread));
        assertFalse(task.isDone());
        return task;
    }

    private boolean waitsForEmptyCommit(Thread thread) {
        return lock.hasQueuedThread(thread) || Stream.of(thread.getStackTrace()).anyMatch(frame -> "awaitEmptyCommit".equals(frame.getMethodName()));
    }

    /** A message that a consumer still holds would be missing. */
    private void holds(String atIn, String atOut) throws JMSException {
        connection.close();
        assertEquals(List.of(atIn, atOut), List.of(String.join(",", Site.drain(in)), String.join(",", Site.drain(out))));
    }

    private void commitSecond() throws Exception {
        Site.put(in, "b");
        transfer(second);
        resource.prepare(second);
        resource.commit(second, false);
    }

    @Test
    void theSecondPhaseDoesNotWaitButTheNextBranchDoes() throws Exception {
        prepareFirst();
        resource.commit(first, false);
        assertEquals(List.of("a"), Site.drain(out));
        Future<Void> start = waiting(() -> resource.start(second, XAResource.TMNOFLAGS));
        release();
        start.get();
        Site.put(in, "b");
        producer.send(consumer.receive(Site.PATIENCE));
        resource.end(second, XAResource.TMSUCCESS);
        resource.prepare(second);
        resource.rollback(second);
        holds("b", "");
    }

    @Test
    void aLostEmptyCommitHarmsNeitherBranch() throws Exception {
        prepareFirst();
        relay.loseRequests();
        release();
        relay.awaitLoss();
        relay.interrupt(connection);
        resource.commit(first, false);
        commitSecond();
        holds("", "a,b");
    }

    @Test
    void aReconnectBeforeTheEmptyCommitHarmsNeitherBranch() throws Exception {
        prepareFirst();
        relay.interrupt(connection);
        resource.commit(first, false);
        release();
        commitSecond();
        holds("", "a,b");
    }

    @Test
    void aRolledBackMessageReturnsOnceToTheSameConsumer() throws Exception {
        prepareFirst();
        Future<Void> rollback = waiting(() -> resource.rollback(first));
        release();
        rollback.get();
        transfer(second);
        resource.prepare(second);
        resource.commit(second, false);
        holds("", "a");
    }

    @Test
    void closingTheConnectionLeavesTheBranchPrepared() throws Exception {
        prepareFirst();
        Future<Void> close = waiting(connection::close);
        release();
        close.get();
        holds("", "");
        resource.commit(first, false);
        holds("", "a");
    }

    /** Qpid JMS detaches a consumer only at the end of its transaction, and until then it may exclude the next. */
    @Test
    void aClosedConsumerIsNotLeftToTheBackground() throws Exception {
        prepareFirst();
        resource.commit(first, false);
        Future<Void> close = waiting(consumer::close);
        release();
        close.get();

        consumer = session.createConsumer(in);
        Site.put(in, "b");
        transfer(second);
        consumer.close();
        lock.readLock().lock();
        FutureTask<Integer> prepare = new FutureTask<>(() -> resource.prepare(second));
        Thread thread = new Thread(prepare);
        thread.start();
        Site.await("the empty commit", lock::hasQueuedThreads);
        assertTrue(lock.hasQueuedThread(thread));
        release();
        assertEquals(XAResource.XA_OK, prepare.get());
        resource.commit(second, false);
        holds("", "a,b");
    }

    @Test
    void aReconnectThatClosesAConsumerDoesNotWait() throws Exception {
        ((JmsConnection) connection).setCloseLinksThatFailOnReconnect(true);
        prepareFirst();
        resource.commit(first, false);
        relay.leadTo(null);
        relay.cut();
        Site.await("the consumer's end", () -> Site.mqsc("DISPLAY QSTATUS(" + in + ") IPPROCS").contains("IPPROCS(0)"));
        Site.mqsc("DELETE QLOCAL(" + in + ")");
        relay.leadTo(Site.listener(1, "mq"));
        relay.interrupt(connection);
        release();
        Assertions.assertThrows(JMSException.class, consumer::receiveNoWait);
        assertEquals(List.of("a"), Site.drain(out));
    }

    /** Has a listener move "a" and "b", and runs a step while "b" waits for the empty commit after "a". Returns the outcome of each branch. */
    private List<String> moveInListener(Runnable step) throws Exception {
        AtomicReference<Thread> dispatcher = new AtomicReference<>();
        List<String> outcomes = new CopyOnWriteArrayList<>();
        CompletableFuture<Void> locked = new CompletableFuture<>();
        Site.put(in, "a", "b");
        consumer.setMessageListener(message -> assertDoesNotThrow(() -> {
            String text = Site.text(message);
            Xid xid = new TestXid(in + "." + outcomes.size());
            resource.start(xid, XAResource.TMNOFLAGS);
            producer.send(message);
            resource.end(xid, XAResource.TMSUCCESS);
            dispatcher.set(Thread.currentThread());
            locked.join();
            try {
                resource.prepare(xid);
                resource.commit(xid, false);
                outcomes.add(text);
            } catch (XAException refusal) {
                outcomes.add(text + " " + refusal.errorCode);
            }
        }));
        Site.await("the listener", () -> dispatcher.get() != null);
        lock.readLock().lock();
        locked.complete(null);
        Site.await("the next delivery", () -> !outcomes.isEmpty() && lock.hasQueuedThreads() && waitsForEmptyCommit(dispatcher.get()));
        step.run();
        release();
        Site.await("the second commit", () -> outcomes.contains("b"));
        holds("", "a,b");
        return outcomes;
    }

    /** A listener's message is acknowledged before its branch starts. */
    @Test
    void aListenersMessageJoinsTheNextTransaction() throws Exception {
        assertEquals(List.of("a", "b"), moveInListener(() -> {}));
    }

    /** A reconnect leaves the transaction in doubt. The commit then rolls it back, and so returns the message that the listener is about to get. */
    @Test
    void aListenersMessageThatAFailedEmptyCommitHasReturnedIsMovedOnce() throws Exception {
        assertEquals(List.of("a", "b " + XAException.XA_RBCOMMFAIL, "b"), moveInListener(((JmsSession) session).getTransactionContext()::onConnectionInterrupted));
    }
}
