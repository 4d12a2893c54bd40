package io.ferrymq.jms;

import jakarta.jms.JMSException;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsLocalTransactionContext;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderSynchronization;

/** The transactions of a session. A commit returns only if it took effect, and reports a rollback only if it never will. */
class ExactTransactions extends JmsLocalTransactionContext {
    private final JmsSession session;
    private final JmsSessionId sessionId;
    private final FerryConnection owner;
    private final Outcomes outcomes;
    /** A lost connection breaks only a transaction that has work. Qpid JMS breaks all. */
    private volatile boolean hasWork;

    ExactTransactions(JmsSession session, JmsSessionId sessionId, FerryConnection owner) {
        super(session);
        this.session = session;
        this.sessionId = sessionId;
        this.owner = owner;
        outcomes = owner.outcomes();
    }

    final void noteWork() {
        hasWork = true;
    }

    /** Before a transaction's first work, waits for the end of a reconnect. */
    final void awaitConnection() throws JMSException {
        Deadline deadline = null;
        while (!hasWork && (isInDoubt() || owner.isReconnecting())) {
            deadline = deadline == null ? new Deadline(owner.getSendTimeout()) : deadline;
            owner.pauseForReconnect(deadline);
            // This fails if the session has been closed meanwhile.
            if (session.getTransacted() && isInDoubt() && !owner.isReconnecting()) {
                rollback();
            }
        }
    }

    @Override
    public void send(JmsConnection connection, JmsOutboundMessageDispatch envelope, ProviderSynchronization outcome) throws JMSException {
        awaitConnection();
        noteWork();
        super.send(connection, envelope, outcome);
    }

    @Override
    public void acknowledge(JmsConnection connection, JmsInboundMessageDispatch envelope, ACK_TYPE type) throws JMSException {
        if (type == ACK_TYPE.ACCEPTED || type == ACK_TYPE.DELIVERED) {
            noteWork();
        }
        super.acknowledge(connection, envelope, type);
    }

    @Override
    public void rollback() throws JMSException {
        hasWork = false;
        super.rollback();
    }

    /** Ends a transaction whose work has become a prepared branch, so that its own outcome does not matter. */
    final void commitEmpty() throws JMSException {
        try {
            hasWork = false;
            super.commit();
        } finally {
            outcomes.takeSent(sessionId);
        }
    }

    /** Any exception may hide a success, because Qpid JMS also throws if only the start of the next transaction fails. */
    @Override
    public void commit() throws JMSException {
        boolean isEmpty = !hasWork;
        boolean wasBroken = isInDoubt();
        hasWork = false;
        try {
            super.commit();
            outcomes.takeSent(sessionId);
        } catch (JMSException failure) {
            Outcomes.Commit sent = outcomes.takeSent(sessionId);
            boolean isLost = wasBroken || sent != null || owner.isReconnecting();
            String text = isLost ? owner.connector().describeLoss() + " during the transaction, which is rolled back; repeat its work" : String.valueOf(failure.getMessage());
            if (!isEmpty && (sent == null || !outcomes.resolve(sent))) {
                throw Reason.exception(Reason.BACKED_OUT, text, failure);
            }
        }
    }
}
