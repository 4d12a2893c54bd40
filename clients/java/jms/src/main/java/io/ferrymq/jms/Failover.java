package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsResource;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFutureFactory;
import org.apache.qpid.jms.provider.exceptions.ProviderSendTimedOutException;
import org.apache.qpid.jms.provider.failover.FailoverProvider;

/** Qpid's failover, which repeats unanswered calls on the next wire, without the repeats that would do harm. */
final class Failover extends FailoverProvider {
    private static final long RECONNECT_PAUSE_MAX_MS = 1000;

    private final Connector connector;
    private final Outcomes outcomes;
    private final boolean isXa;

    Failover(Connector connector, Outcomes outcomes, boolean isXa) {
        super(List.of(FerryConnection.TABLE), Map.of(), ProviderFutureFactory.create(new HashMap<>()));
        this.connector = connector;
        this.outcomes = outcomes;
        this.isXa = isXa;
        setMaxReconnectDelay(RECONNECT_PAUSE_MAX_MS);
        setWarnAfterReconnectAttempts(0);
    }

    @Override
    public void send(JmsOutboundMessageDispatch envelope, AsyncResult request) throws ProviderException {
        if (envelope.isSendAsync() || envelope.isPresettle()) {
            // These are complete once they are written, and so are never written twice.
            super.send(envelope, request);
        } else {
            checkClosed();
            new Send(envelope, request).run();
        }
    }

    @Override
    public void start(JmsResource resource, AsyncResult request) throws ProviderException {
        checkClosed();
        new FlowChange(resource, true, request).run();
    }

    @Override
    public void stop(JmsResource resource, AsyncResult request) throws ProviderException {
        checkClosed();
        new FlowChange(resource, false, request).run();
    }

    /** A send that is repeated only where it cannot be stored twice. */
    private final class Send extends FailoverRequest {
        private final JmsOutboundMessageDispatch envelope;
        /** The first queue manager that may have stored it; null while none can have. */
        private volatile Origin first;
        private volatile long sentAtNanos;
        /** The wire of the latest repeat, which alone decides. */
        private volatile Wire latest;

        Send(JmsOutboundMessageDispatch envelope, AsyncResult request) {
            super(request, getSendTimeout());
            this.envelope = envelope;
        }

        @Override
        public void doTask(Provider provider) throws ProviderException {
            Wire wire = connector.current();
            if (first == null) {
                if (wire.storesAtOnce(envelope)) {
                    sentAtNanos = System.nanoTime();
                    first = wire.origin();
                }
                provider.send(envelope, this);
                return;
            }
            latest = wire;
            String obstacle = obstacle(wire.origin());
            if (obstacle == null) {
                // Qpid JMS repeats its calls under the lock of the reconnect.
                Thread thread = new Thread(() -> repeatIfRemembered(wire, provider), "ferrymq-repeat");
                thread.setDaemon(true);
                thread.start();
            } else {
                refuse(obstacle);
            }
        }

        private void repeatIfRemembered(Wire wire, Provider provider) {
            String obstacle;
            try {
                obstacle = outcomes.hasAllSince(first, sentAtNanos) ? null : "its id may have been dropped since";
            } catch (JMSException failure) {
                obstacle = "that queue manager cannot be asked (" + failure.getMessage() + ")";
            }
            if (!wire.equals(latest) || isComplete()) {
                return;
            }
            try {
                if (obstacle == null) {
                    provider.send(envelope, this);
                } else {
                    refuse(obstacle);
                }
            } catch (ProviderException failure) {
                onFailure(failure);
            }
        }

        private void refuse(String obstacle) {
            String text = first.name() + " may have stored this message before the connection was lost. It was not sent again, because " + obstacle
                    + "; check at the receiver before you repeat it, or send in transactions";
            onFailure(new ProviderException(text, Reason.exception(Reason.IN_DOUBT, text, null)));
        }

        private String obstacle(Origin now) {
            if (!now.isOneWith(first)) {
                return "the new connection leads to another queue manager, " + now.name();
            }
            if (!envelope.getMessage().getFacade().isPersistent() || envelope.getMessage().getFacade().getProviderMessageIdObject() == null) {
                return "only a persistent message with a message id is recognised as a repeat";
            }
            return null;
        }

        @Override
        protected ProviderException createTimedOutException() {
            return new ProviderSendTimedOutException("sendTimeout has passed; the message may have been stored", envelope.getMessage());
        }
    }

    /** A rollback stops and starts its consumers. Under XA that must not wait for a reconnect, while the other resources hold their locks. */
    private final class FlowChange extends FailoverRequest {
        private final JmsResource resource;
        private final boolean starts;

        FlowChange(JmsResource resource, boolean starts, AsyncResult request) {
            super(request, getRequestTimeout());
            this.resource = resource;
            this.starts = starts;
        }

        @Override
        public void doTask(Provider provider) throws ProviderException {
            if (starts) {
                provider.start(resource, this);
            } else {
                provider.stop(resource, this);
            }
        }

        /** A reconnect starts every consumer. */
        @Override
        public boolean succeedsWhenOffline() {
            return isXa;
        }
    }
}
