package io.ferrymq.jms;

import jakarta.jms.InvalidClientIDException;
import jakarta.jms.JMSException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionSecurityException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Gives a JMS connection its successive wires, by the rules of DEFRECON. */
final class Connector {
    private static final Logger LOG = LoggerFactory.getLogger(Connector.class);
    /** A failover takes less. */
    private static final long LONG_OUTAGE_MS = 30_000;

    private final Settings settings;
    private final JmsConnectionInfo info;
    /** The first wire, until Qpid JMS asks for it. */
    private final AtomicReference<Wire> unclaimed = new AtomicReference<>();
    private volatile Wire current;
    /** Runs from the loss of a wire; null while there is one. */
    private Deadline outage;
    /** Null once this outage has had its warning. */
    private Deadline warning;
    /** Why the latest attempt to reconnect has failed; null while there is a wire. */
    private volatile JMSException obstacle;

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

    /** Why there is no wire, or why there was none. */
    String describeLoss() {
        Exception cause = obstacle == null ? current.failure() : obstacle;
        return "the connection to " + current.origin().name() + " was lost" + (cause == null ? "" : " (" + cause.getMessage() + ")");
    }

    /** Whether the latest attempt to reconnect has failed. */
    boolean isStillDown() {
        return obstacle != null;
    }

    /** Qpid JMS calls this until it returns a wire or throws a security exception. */
    Optional<Wire> next() throws ProviderException {
        if (unclaimed.getAndSet(null) == null) {
            try {
                Optional<Wire> wire = current.isOpenedAs(info) ? reconnect(current) : Optional.of(connect());
                current = wire.orElse(current);
                return wire;
            } catch (JMSException fatal) {
                // The application gets the cause, not this wrapper.
                throw new ProviderConnectionSecurityException(fatal.getMessage(), fatal);
            }
        }
        return Optional.of(current);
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
                if (failure instanceof InvalidClientIDException || !dialer.isWorthWaiting() || settings.stopped().isDone() || !deadline.pause()) {
                    throw failure;
                }
            }
        }
    }

    private Optional<Wire> reconnect(Wire lost) throws JMSException {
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
        if (wire == null) {
            return Optional.empty();
        }
        outage = null;
        obstacle = null;
        if (isPinned && !wire.origin().id().equals(origin.id())) {
            wire.close();
            throw Reason.exception(Reason.RECONNECT_QMID_MISMATCH, origin.name() + " is now another queue manager of that name; connect again", null);
        }
        return Optional.of(wire);
    }

    /** Null if a later attempt may succeed. */
    private Wire attempt(Dialer dialer, Route redirect, Origin lost) throws JMSException {
        boolean isFirst = outage == null;
        if (isFirst) {
            outage = new Deadline(settings.reconnectTimeout());
            warning = new Deadline(LONG_OUTAGE_MS);
        }
        try {
            return dialUnlessStopped(dialer, isFirst ? redirect : null, lost.route());
        } catch (JMSException failure) {
            if (settings.stopped().isDone() || dialer.isLockedOut()) {
                throw failure;
            }
            if (outage.hasPassed()) {
                throw Reason.exception(Reason.RECONNECT_TIMED_OUT, "reconnectTimeout has passed: " + failure.getMessage(), failure);
            }
            obstacle = failure;
            if (warning != null && (warning.hasPassed() || !dialer.hasMetOnlyFailover())) {
                warning = null;
                LOG.warn("lost {}, and still trying: {}", lost.name(), failure.getMessage());
            }
            return null;
        }
    }

    /** A node that does not answer would hold up the stop for connectTimeout. */
    private Wire dialUnlessStopped(Dialer dialer, Route first, Route last) throws JMSException {
        CompletableFuture<Wire> dialing = new CompletableFuture<>();
        if (!settings.stopped().isDone()) {
            Background.THREADS.execute(() -> {
                try {
                    dialing.complete(dialer.dial(first, last));
                } catch (JMSException | RuntimeException | Error failure) {
                    dialing.completeExceptionally(failure);
                }
            });
        }
        try {
            if (CompletableFuture.anyOf(dialing, settings.stopped()).join() instanceof Wire wire) {
                return wire;
            }
        } catch (CompletionException failure) {
            throw JmsExceptionSupport.create(failure);
        }
        dialing.thenAcceptAsync(Wire::close, Background.THREADS);
        throw Reason.exception(Reason.CONNECTION_BROKEN, describeLoss() + ", and the application is stopping", null);
    }
}
