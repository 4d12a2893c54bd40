package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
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
    /** How long a queue manager recognises a repeated send. */
    private static final long REPEAT_WINDOW_MS = TimeUnit.MINUTES.toMillis(10);

    private final Connector connector;
    private final boolean isXa;

    Failover(Connector connector, boolean isXa) {
        super(List.of(FerryConnection.TABLE), Map.of(), ProviderFutureFactory.create(new HashMap<>()));
        this.connector = connector;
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
            String obstacle = obstacle(wire.origin());
            if (obstacle != null) {
                refuse(obstacle);
            } else if (first.id().equals(wire.origin().id())) {
                repeatIfRemembered(wire, provider);
            } else {
                provider.send(envelope, this);
            }
        }

        /** A busy queue manager drops ids early. It resolves an unused id of the send's age only if it has dropped none since. */
        private void repeatIfRemembered(Wire wire, Provider provider) {
            String unused = UUID.randomUUID().toString().replace("-", "");
            wire.control().ask("resolve " + first.id() + " " + unused + " " + ageMillis(), null).whenComplete((answer, failure) -> {
                if (failure instanceof JMSException refusal && !Reason.OF_FAILOVER.contains(refusal.getErrorCode())) {
                    refuse(refusal.getMessage());
                } else if ("unknown".equals(answer)) {
                    refuse("it has dropped some put ids of that time");
                } else if (wire.failure() == null) {
                    // If the wire is about to end, so does this attempt, and the next wire is asked again.
                    repeat(provider);
                }
            });
        }

        private void repeat(Provider provider) {
            try {
                provider.send(envelope, this);
            } catch (ProviderException failure) {
                onFailure(failure);
            }
        }

        private void refuse(String obstacle) {
            String text = first.name() + " may have stored this message before the connection was lost. It was not sent again, because " + obstacle
                    + "; check at the receiver before you repeat it, or send in transactions";
            onFailure(new ProviderException(text, Reason.exception(Reason.IN_DOUBT, text, null)));
        }

        private long ageMillis() {
            return TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - sentAtNanos);
        }

        private String obstacle(Origin now) {
            if (!now.knowsSendsOf(first)) {
                return "the new connection leads to another queue manager, " + now.name();
            }
            if (!envelope.getMessage().getFacade().isPersistent() || envelope.getMessage().getFacade().getProviderMessageIdObject() == null) {
                return "only a persistent message with a message id is recognised as a repeat";
            }
            return ageMillis() > REPEAT_WINDOW_MS ? "a repeat is recognised for only ten minutes" : null;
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
