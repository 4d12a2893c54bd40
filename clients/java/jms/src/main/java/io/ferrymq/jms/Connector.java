package io.ferrymq.jms;

import jakarta.jms.InvalidClientIDException;
import jakarta.jms.JMSException;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionSecurityException;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Gives a JMS connection its successive wires, by the rules of DEFRECON. */
final class Connector {
    private static final Logger LOG = LoggerFactory.getLogger(Connector.class);

    private final Settings settings;
    private final JmsConnectionInfo info;
    /** The first wire, until Qpid JMS asks for it. */
    private final AtomicReference<Wire> unclaimed = new AtomicReference<>();
    private volatile Wire current;
    /** Runs from the loss of a wire; null while there is one. */
    private Deadline outage;
    private String loggedCode;

    Connector(Settings settings, JmsConnectionInfo info) {
        this.settings = settings;
        this.info = info;
    }

    /** Connects before the connection's first use, so that {@code createConnection()} reports what is wrong. */
    void start() throws JMSException {
        current = connect();
        unclaimed.set(current);
    }

    /** The latest wire, which may have failed. */
    Wire current() {
        return current;
    }

    /** Qpid JMS calls this until it succeeds or throws a security exception. */
    Wire next() throws ProviderException {
        if (unclaimed.getAndSet(null) == null) {
            try {
                current = current.isOpenedAs(info) ? reconnect(current) : connect();
            } catch (JMSException fatal) {
                // The application gets the cause, not this wrapper.
                throw new ProviderConnectionSecurityException(fatal.getMessage(), fatal);
            }
        }
        return current;
    }

    void close() {
        Optional.ofNullable(unclaimed.getAndSet(null)).ifPresent(Wire::close);
    }

    private Wire connect() throws JMSException {
        Deadline deadline = new Deadline(info.getConnectTimeout());
        while (true) {
            Dialer dialer = new Dialer(settings, info, settings.virtualHost());
            try {
                return dialer.dial(null, null);
            } catch (JMSException failure) {
                if (failure instanceof InvalidClientIDException || !dialer.isWorthWaiting() || !deadline.pause()) {
                    throw failure;
                }
            }
        }
    }

    private Wire reconnect(Wire lost) throws JMSException, ProviderIOException {
        Origin origin = lost.origin();
        String entry = origin.route().channel().reconnect();
        String mode = settings.reconnect() == null || "disabled".equals(entry) ? entry : settings.reconnect();
        Route redirect = origin.route().redirected(lost.failure()).orElse(null);
        if ("no".equals(mode) || "disabled".equals(mode)) {
            String cause = lost.failure() == null ? "" : " (" + lost.failure().getMessage() + ")";
            throw Reason.exception(Reason.CONNECTION_BROKEN, "the connection to " + origin.name() + " has ended" + cause + ", and reconnect is '" + mode + "'; connect again", lost.failure());
        }
        boolean isPinned = settings.isXa() || "queueManager".equals(mode);
        Wire wire = attempt(new Dialer(settings, info, isPinned ? origin.name() : settings.virtualHost()), redirect, origin);
        outage = null;
        if (isPinned && !wire.origin().id().equals(origin.id())) {
            wire.close();
            throw Reason.exception(Reason.RECONNECT_QMID_MISMATCH, origin.name() + " is now another queue manager of that name; connect again", null);
        }
        return wire;
    }

    private Wire attempt(Dialer dialer, Route redirect, Origin lost) throws JMSException, ProviderIOException {
        boolean isFirst = outage == null;
        if (isFirst) {
            outage = new Deadline(settings.reconnectTimeout());
            loggedCode = "";
        }
        try {
            return dialer.dial(isFirst ? redirect : null, lost.route());
        } catch (JMSException failure) {
            if (dialer.isLockedOut()) {
                throw failure;
            }
            if (outage.hasPassed()) {
                throw Reason.exception(Reason.RECONNECT_TIMED_OUT, "reconnectTimeout has passed: " + failure.getMessage(), failure);
            }
            if (!Objects.equals(loggedCode, failure.getErrorCode())) {
                loggedCode = failure.getErrorCode();
                LOG.warn("lost {}, and still trying: {}", lost.name(), failure.getMessage());
            }
            throw new ProviderIOException(failure.getMessage(), failure);
        }
    }
}
