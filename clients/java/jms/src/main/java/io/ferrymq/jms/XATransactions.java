package io.ferrymq.jms;

import jakarta.jms.JMSException;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderSynchronization;

/** Admits the work of an XA session. It holds the branch's lock meanwhile, so that no work slips past a rollback into the next branch. */
final class XATransactions extends ExactTransactions {
    private final FerryXASession session;

    XATransactions(FerryXASession session, JmsSessionId id, Outcomes outcomes) {
        super(session, id, outcomes);
        this.session = session;
    }

    @Override
    public void send(JmsConnection connection, JmsOutboundMessageDispatch envelope, ProviderSynchronization outcome) throws JMSException {
        synchronized (session.branch()) {
            session.branch().admit(getTransactionId(), false);
            super.send(connection, envelope, outcome);
        }
    }

    @Override
    public void acknowledge(JmsConnection connection, JmsInboundMessageDispatch envelope, ACK_TYPE type) throws JMSException {
        JmsConsumerInfo consumer = envelope.getConsumerInfo();
        synchronized (session.branch()) {
            if (type == ACK_TYPE.ACCEPTED && !consumer.isBrowser()) {
                try {
                    session.branch().admit(getTransactionId(), consumer.isListener() || session.isLoading());
                } catch (JMSException refusal) {
                    super.acknowledge(connection, envelope, ACK_TYPE.RELEASED);
                    throw refusal;
                }
                if (consumer.isListener()) {
                    CauseTracer.noteDelivery(session);
                }
            }
            super.acknowledge(connection, envelope, type);
        }
    }
}
