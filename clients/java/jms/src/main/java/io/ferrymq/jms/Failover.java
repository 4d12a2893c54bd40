package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsResource;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFutureFactory;
import org.apache.qpid.jms.provider.exceptions.ProviderSendTimedOutException;
import org.apache.qpid.jms.provider.failover.FailoverProvider;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Qpid's failover, which repeats unanswered calls on the next wire, without the repeats that would do harm. */
final class Failover extends FailoverProvider {
    private static final Logger LOG = LoggerFactory.getLogger(Failover.class);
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

    /** The first time that a send was written to a queue manager, which may have stored it. */
    private record Attempt(Origin origin, long sentAtNanos) {
        ProviderException doubt(String obstacle) {
            String text = origin.name() + " may have stored this message before the connection was lost. It was not sent again, because " + obstacle
                    + "; check at the receiver before you repeat it, or send in transactions";
            return new ProviderException(text, Reason.exception(Reason.IN_DOUBT, text, null));
        }
    }

    /** A send that is repeated only where it cannot be stored twice. */
    private final class Send extends FailoverRequest {
        private final JmsOutboundMessageDispatch envelope;
        private final List<Attempt> attempts = new CopyOnWriteArrayList<>();
        /** Qpid JMS watches it only during an outage, and once the send is on a wire. */
        private final Deadline timeout = new Deadline(getSendTimeout());
        /** The wire of the latest repeat, which alone decides. */
        private volatile Wire latest;

        Send(JmsOutboundMessageDispatch envelope, AsyncResult request) {
            super(request, getSendTimeout());
            this.envelope = envelope;
        }

        @Override
        public void doTask(Provider provider) throws ProviderException {
            Wire wire = connector.current();
            if (attempts.isEmpty()) {
                write(wire, provider);
                return;
            }
            latest = wire;
            ProviderException refusal = refusalAt(wire.origin());
            if (refusal == null) {
                // Qpid JMS repeats its calls under the lock of the reconnect.
                CompletableFuture.supplyAsync(() -> askForIds(wire), Background.THREADS)
                        .exceptionally(failure -> attempts.get(0).doubt("the question for its id has failed (" + failure.getMessage() + ")"))
                        .completeOnTimeout(createTimedOutException(), timeout.leftMillis(), TimeUnit.MILLISECONDS)
                        .thenAcceptAsync(answer -> repeat(wire, provider, answer), Background.THREADS);
            } else {
                onFailure(refusal);
            }
        }

        private void write(Wire wire, Provider provider) throws ProviderException {
            if (wire.storesAtOnce(envelope) && attempts.stream().noneMatch(attempt -> attempt.origin().id().equals(wire.origin().id()))) {
                attempts.add(new Attempt(wire.origin(), System.nanoTime()));
            }
            provider.send(envelope, this);
        }

        /** Null if that queue manager can recognise a repeat. */
        private ProviderException refusalAt(Origin now) {
            for (Attempt attempt : attempts) {
                if (!now.isSameQueueManagerOrCluster(attempt.origin())) {
                    return attempt.doubt("the new connection leads to another queue manager, " + now.name());
                }
            }
            if (!envelope.getMessage().getFacade().isPersistent() || envelope.getMessage().getFacade().getProviderMessageIdObject() == null) {
                return attempts.get(0).doubt("only a persistent message with a message id is recognised as a repeat");
            }
            return null;
        }

        /** Returns the refusal of the repeat, or null if each queue manager that may have stored the message would still have its id. */
        private ProviderException askForIds(Wire wire) {
            for (Attempt attempt : attempts) {
                try {
                    if (!outcomes.hasAllSince(attempt.origin(), attempt.sentAtNanos(), () -> waitsFor(wire))) {
                        return attempt.doubt("its id may have been dropped since");
                    }
                } catch (JMSException failure) {
                    return attempt.doubt("that queue manager cannot be asked (" + failure.getMessage() + ")");
                }
            }
            return null;
        }

        private boolean waitsFor(Wire wire) {
            return wire.equals(latest) && !isComplete();
        }

        private void repeat(Wire wire, Provider provider, ProviderException refusal) {
            if (!waitsFor(wire)) {
                return;
            }
            if (refusal != null) {
                onFailure(refusal);
                return;
            }
            try {
                write(wire, provider);
            } catch (ProviderException ended) {
                // Qpid JMS would take this for a failure of the next wire, which repeats the send anyway.
                LOG.debug("the connection ended before a send was repeated", ended);
            }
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
