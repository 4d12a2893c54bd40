package io.ferrymq.bridge;

import jakarta.jms.JMSException;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import java.util.Enumeration;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** One side of the bridge. */
final class Broker {
    private static final Logger LOG = LoggerFactory.getLogger(Broker.class);

    private final XAConnectionFactory factory;
    private XAConnection recovery;
    private XAResource resource;

    Broker(XAConnectionFactory factory) {
        this.factory = factory;
    }

    XAConnection connect() throws JMSException {
        return factory.createXAConnection();
    }

    /** The messages that a browser sees, or -1 if the queue cannot be browsed now. */
    long count(String queue) {
        try (XAConnection connection = connect()) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            connection.start();
            long count = 0;
            for (Enumeration<?> messages = session.createBrowser(session.createQueue(queue)).getEnumeration(); messages.hasMoreElements(); messages.nextElement()) {
                count++;
            }
            return count;
        } catch (JMSException failure) {
            LOG.warn("cannot count the messages of {}: {}", queue, failure.toString());
            return -1;
        }
    }

    /** Keeps one connection for recovery, and replaces it when it fails. */
    synchronized XAResource recoveryResource() throws JMSException {
        try {
            if (resource != null) {
                resource.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN);
                return resource;
            }
        } catch (XAException lost) {
            LOG.warn("the recovery connection has failed: {}", lost.toString());
            resource = null;
        }
        try (XAConnection ignored = recovery) {
            recovery = null;
        }
        recovery = connect();
        resource = recovery.createXASession().getXAResource();
        return resource;
    }
}
