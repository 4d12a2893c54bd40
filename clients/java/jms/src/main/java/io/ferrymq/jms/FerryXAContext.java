package io.ferrymq.jms;

import jakarta.jms.IllegalStateRuntimeException;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.XAJMSContext;
import javax.transaction.xa.XAResource;
import org.apache.qpid.jms.JmsContext;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.meta.JmsConnectionInfo;

/** An XA session behind the simplified API. */
final class FerryXAContext extends JmsContext implements XAJMSContext {
    private final Owner connection;

    /** A connection with one XA session, which is what the context gets when it asks for a session. */
    static final class Owner extends FerryXAConnection {
        private final boolean canBeEnlisted;
        private FerryXASession session;

        Owner(Settings settings, JmsConnectionInfo info, boolean canBeEnlisted) throws JMSException {
            super(settings, info);
            this.canBeEnlisted = canBeEnlisted;
        }

        @Override
        public synchronized FerryXASession createSession(int mode) throws JMSException {
            if (!canBeEnlisted) {
                throw new jakarta.jms.IllegalStateException("WildFly's generic adapter does not enlist this JMSContext, so its work would commit outside the transaction; "
                        + "set SessionDefaultType to jakarta.jms.JMSContext in the connection definition");
            }
            if (session == null) {
                session = createXASession();
            }
            return session;
        }
    }

    FerryXAContext(Owner connection) {
        super(connection, SESSION_TRANSACTED);
        this.connection = connection;
    }

    @Override
    public JMSContext getContext() {
        return this;
    }

    @Override
    public JMSContext createContext(int mode) {
        throw new IllegalStateRuntimeException("an XA context has one session; create another context from the factory");
    }

    @Override
    public XAResource getXAResource() {
        try {
            return connection.createSession(SESSION_TRANSACTED).getXAResource();
        } catch (JMSException failure) {
            throw JmsExceptionSupport.createRuntimeException(failure);
        }
    }
}
