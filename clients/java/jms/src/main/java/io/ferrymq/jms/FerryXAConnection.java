package io.ferrymq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Session;
import jakarta.jms.XAQueueConnection;
import jakarta.jms.XAQueueSession;
import jakarta.jms.XATopicConnection;
import jakarta.jms.XATopicSession;
import org.apache.qpid.jms.meta.JmsConnectionInfo;

/** A connection that always returns to the same queue manager, and makes XA sessions. */
class FerryXAConnection extends FerryConnection implements XAQueueConnection, XATopicConnection {
    FerryXAConnection(Settings settings, JmsConnectionInfo info) throws JMSException {
        super(settings, info);
    }

    @Override
    public FerryXASession createXASession() throws JMSException {
        checkClosedOrFailed();
        if (!isConnected()) {
            // Only its own calls make Qpid JMS finish opening a connection.
            createSession(false, Session.AUTO_ACKNOWLEDGE).close();
        }
        return new FerryXASession(this, getNextSessionId());
    }

    @Override
    public XAQueueSession createXAQueueSession() throws JMSException {
        return createXASession();
    }

    @Override
    public XATopicSession createXATopicSession() throws JMSException {
        return createXASession();
    }
}
