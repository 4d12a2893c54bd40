package io.ferrymq.jms;

import jakarta.jms.JMSException;
import org.apache.qpid.jms.JmsLocalTransactionContext;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.meta.JmsSessionId;

/** The transactions of a session. A commit returns only if it took effect, and reports a rollback only if it never will. */
class ExactTransactions extends JmsLocalTransactionContext {
    private final JmsSessionId sessionId;
    private final Outcomes outcomes;

    ExactTransactions(JmsSession session, JmsSessionId sessionId, Outcomes outcomes) {
        super(session);
        this.sessionId = sessionId;
        this.outcomes = outcomes;
    }

    /** Ends a transaction whose work has become a prepared branch, so that its own outcome does not matter. */
    final void commitEmpty() throws JMSException {
        try {
            super.commit();
        } finally {
            outcomes.takeSent(sessionId);
        }
    }

    /** Any exception may hide a success, because Qpid JMS also throws if only the start of the next transaction fails. */
    @Override
    public void commit() throws JMSException {
        try {
            super.commit();
            outcomes.takeSent(sessionId);
        } catch (JMSException failure) {
            Outcomes.Commit sent = outcomes.takeSent(sessionId);
            if (sent == null || !outcomes.resolve(sent)) {
                throw Reason.exception(Reason.BACKED_OUT, String.valueOf(failure.getMessage()), failure);
            }
        }
    }
}
