package io.ferrymq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageListener;
import jakarta.jms.QueueSession;
import jakarta.jms.Session;
import jakarta.jms.TopicSession;
import jakarta.jms.TransactionInProgressException;
import jakarta.jms.XAQueueSession;
import jakarta.jms.XATopicSession;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import javax.transaction.xa.XAResource;
import org.apache.qpid.jms.JmsMessageConsumer;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.meta.JmsTransactionId;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.proton.amqp.Binary;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A transacted session whose transactions a transaction manager ends. It is also the session of an application server's pool. */
final class FerryXASession extends JmsSession implements XAQueueSession, XATopicSession {
    private static final Logger LOG = LoggerFactory.getLogger(FerryXASession.class);

    private final FerryConnection owner;
    private final Branch branch = new Branch();
    private final FerryXAResource resource;
    /** The message for the next {@link #run()}. */
    private final AtomicReference<Message> loaded = new AtomicReference<>();
    /** Kept here, because Qpid JMS refuses to receive on a session that has one. */
    private volatile MessageListener listener;
    private volatile boolean loading;
    /** Since the last prepare. */
    private final AtomicBoolean hasClosedConsumer = new AtomicBoolean();
    private volatile boolean isRestoring;

    FerryXASession(FerryConnection owner, JmsSessionId id) throws JMSException {
        super(owner, id, SESSION_TRANSACTED);
        this.owner = owner;
        resource = new FerryXAResource(this, branch, owner.outcomes());
        if (owner.isStarted()) {
            start();
        }
    }

    Branch branch() {
        return branch;
    }

    /** Whether this transaction is still open, with all its work. */
    boolean isIntact(JmsTransactionId work) {
        return !isClosed() && !getTransactionContext().isInDoubt() && work.equals(getTransactionContext().getTransactionId());
    }

    String queueManagerId() {
        return owner.connector().current().origin().id();
    }

    /** Waits until the queue manager has all the work so far, and returns the id of the unit of work that others can merge into. */
    String flush(JmsTransactionId work) throws JMSException {
        Wire wire = owner.connector().current();
        transactions().noteWork();
        ControlLink.await(wire.ask(getSessionId(), work, "flush"), owner.outcomes().deadline());
        return wire.origin().unitOfWork((Binary) work.getProviderTxId());
    }

    /** Ends a transaction with a request that takes its work: {@code prepare} or {@code merge}. */
    void handOver(JmsTransactionId work, String request) throws JMSException {
        ControlLink.await(owner.connector().current().ask(getSessionId(), work, request), owner.outcomes().deadline());
        // The second phase need not wait for this. But a closed consumer detaches only with it, and until then may exclude the next one.
        transactions().endPrepared(work, !hasClosedConsumer.getAndSet(false));
    }

    /** Waits until the transaction of the last prepared branch has ended. */
    void awaitEmptyCommit() {
        transactions().awaitEmptyCommit();
    }

    private XATransactions transactions() {
        return (XATransactions) getTransactionContext();
    }

    /** Qpid JMS calls this when a consumer is closed. */
    @Override
    protected void remove(JmsMessageConsumer consumer) {
        hasClosedConsumer.set(true);
        // A reconnect may close one too, and has a lock that the empty commit needs.
        if (!isRestoring) {
            awaitEmptyCommit();
        }
        super.remove(consumer);
    }

    @Override
    protected void onConnectionRecovery(Provider provider) throws Exception {
        isRestoring = true;
        try {
            super.onConnectionRecovery(provider);
        } finally {
            isRestoring = false;
        }
    }

    @Override
    protected boolean shutdown(Throwable cause) throws JMSException {
        awaitEmptyCommit();
        // A connection that fails may shut down a session that is still being constructed.
        Optional.ofNullable(resource).ifPresent(FerryXAResource::withdraw);
        return super.shutdown(cause);
    }

    /** Rolls back, also on a thread that its transaction manager has interrupted. */
    void discard() {
        awaitEmptyCommit();
        boolean wasInterrupted = Thread.interrupted();
        try {
            super.rollback();
        } catch (JMSException failure) {
            if (!isClosed()) {
                abandon(failure);
            }
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** After a failed rollback the consumers stay stopped, and the work may stay open. Closing ends it, and tells the application. */
    private void abandon(JMSException cause) {
        LOG.warn("closing an XA session whose rollback has failed", cause);
        try {
            try {
                if (shutdown(cause)) {
                    owner.onAsyncException(cause);
                }
            } finally {
                doClose();
            }
        } catch (JMSException failure) {
            LOG.debug("the session has ended with its connection", failure);
        }
    }

    void finishBranch() {
        resource.withdraw();
        try {
            if (branch.finish()) {
                super.close();
            }
        } catch (JMSException failure) {
            LOG.warn("cannot close an XA session after its transaction", failure);
        }
    }

    /** For the consumers that are created from now on. */
    void disablePrefetch() {
        JmsDefaultPrefetchPolicy none = new JmsDefaultPrefetchPolicy();
        none.setAll(0);
        getSessionInfo().setPrefetchPolicy(none);
    }

    /** Receives a message for the branch that the container will start. Returns whether one came in time. */
    boolean load(MessageConsumer consumer, long millis) throws JMSException {
        awaitEmptyCommit();
        if (getTransactionContext().isInDoubt()) {
            discard();
        }
        loading = true;
        try {
            loaded.set(consumer.receive(millis));
            return loaded.get() != null;
        } finally {
            loading = false;
        }
    }

    boolean isLoading() {
        return loading;
    }

    /** Returns a loaded message that no branch has taken over. */
    void unload() {
        loaded.set(null);
        if (branch.hasWorkWithoutBranch()) {
            returnStrayWork(new JMSException("the container started no transaction for the message"));
        }
    }

    /** Rolls back what was received outside a branch, because the next branch would consume it. */
    void returnStrayWork(Throwable cause) {
        if (branch.hasWorkWithoutBranch()) {
            FailureCause.set(cause);
            discard();
            finishBranch();
        }
    }

    /** A listener has returned without starting a branch, so its message is acknowledged. */
    void commitStrayWork() {
        if (branch.hasWorkWithoutBranch()) {
            try {
                transactions().commit();
            } catch (JMSException failure) {
                owner.onAsyncException(failure);
            } finally {
                finishBranch();
            }
        }
    }

    @Override
    public void run() {
        try {
            Optional.ofNullable(loaded.get()).ifPresent(message -> listener.onMessage(message));
        } finally {
            unload();
        }
    }

    @Override
    public MessageListener getMessageListener() {
        return listener;
    }

    @Override
    public void setMessageListener(MessageListener listener) {
        this.listener = listener;
    }

    /** Applications close a session before their transaction commits. */
    @Override
    public void close() throws JMSException {
        if (!branch.defersClose()) {
            super.close();
        }
    }

    @Override
    public void commit() throws JMSException {
        throw new TransactionInProgressException("an XA session cannot commit; use its transaction manager");
    }

    @Override
    public void rollback() throws JMSException {
        throw new TransactionInProgressException("an XA session cannot roll back; use its transaction manager");
    }

    @Override
    public XAResource getXAResource() {
        return resource;
    }

    @Override
    public Session getSession() {
        return this;
    }

    @Override
    public QueueSession getQueueSession() {
        return this;
    }

    @Override
    public TopicSession getTopicSession() {
        return this;
    }
}
