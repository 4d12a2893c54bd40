package io.ferrymq.bridge;

import jakarta.jms.JMSException;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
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
