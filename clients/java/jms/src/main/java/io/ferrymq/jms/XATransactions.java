package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.meta.JmsTransactionId;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderSynchronization;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Admits the work of an XA session. It holds the branch's lock meanwhile, so that no work slips past a rollback into the next branch. */
final class XATransactions extends ExactTransactions {
    private static final Logger LOG = LoggerFactory.getLogger(XATransactions.class);

    private final FerryXASession session;
    /** It would commit any work that joined its transaction. It takes no lock of this library, so that a thread may wait for it with one. */
    private volatile CompletableFuture<Void> emptyCommit = CompletableFuture.completedFuture(null);
    /**
     * The transaction of the last empty commit, if that failed in the background. It may have returned a message that was already on its way
     * to a listener. That message counts as work of this transaction, so that its branch cannot commit.
     */
    private final AtomicReference<JmsTransactionId> failed = new AtomicReference<>();

    XATransactions(FerryXASession session, JmsSessionId id, FerryConnection owner) {
        super(session, id, owner);
        this.session = session;
    }

    /** Ends a transaction whose work has become a prepared branch. Call it before the session is free for the next branch. */
    void endPrepared(JmsTransactionId transaction, boolean inBackground) {
        // Like any commit, it ends the cause that this thread has set.
        FailureCause.take();
        failed.set(null);
        if (inBackground) {
            emptyCommit = CompletableFuture.runAsync(() -> failed.set(tryCommitEmpty() ? null : transaction), Background.THREADS);
        } else {
            tryCommitEmpty();
        }
    }

    private boolean tryCommitEmpty() {
        try {
            commitEmpty();
            return true;
        } catch (JMSException | RuntimeException failure) {
            LOG.debug("the connection failed after a branch was prepared", failure);
            return false;
        }
    }

    void awaitEmptyCommit() {
        emptyCommit.join();
    }

    @Override
    public void send(JmsConnection connection, JmsOutboundMessageDispatch envelope, ProviderSynchronization outcome) throws JMSException {
        // Without the lock, so that a transaction manager can roll the branch back meanwhile.
        awaitEmptyCommit();
        awaitConnection();
        synchronized (session.branch()) {
            awaitEmptyCommit();
            boolean isAlone = session.branch().admit(getTransactionId(), false);
            noteWork();
            try {
                super.send(connection, envelope, outcome);
            } catch (JMSException | RuntimeException failure) {
                if (isAlone) {
                    session.discard();
                }
                throw failure;
            }
            if (isAlone) {
                commit();
            }
        }
    }

    @Override
    public void acknowledge(JmsConnection connection, JmsInboundMessageDispatch envelope, ACK_TYPE type) throws JMSException {
        JmsConsumerInfo consumer = envelope.getConsumerInfo();
        synchronized (session.branch()) {
            awaitEmptyCommit();
            boolean isAlone = false;
            if (type == ACK_TYPE.ACCEPTED && !consumer.isBrowser()) {
                JmsTransactionId broken = consumer.isListener() ? failed.getAndSet(null) : null;
                try {
                    isAlone = session.branch().admit(broken == null ? getTransactionId() : broken, consumer.isListener() || session.isLoading());
                } catch (JMSException refusal) {
                    super.acknowledge(connection, envelope, ACK_TYPE.RELEASED);
                    throw refusal;
                }
                if (consumer.isListener()) {
                    CauseTracer.noteDelivery(session);
                }
            }
            super.acknowledge(connection, envelope, type);
            if (isAlone) {
                commit();
            }
        }
    }
}
