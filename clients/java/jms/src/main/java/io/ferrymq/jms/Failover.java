package io.ferrymq.jms;

import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConsumerId;
import org.apache.qpid.jms.meta.JmsResource;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFutureFactory;
import org.apache.qpid.jms.provider.amqp.AmqpConsumer;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.apache.qpid.jms.provider.exceptions.ProviderSendTimedOutException;
import org.apache.qpid.jms.provider.failover.FailoverProvider;

/** Qpid's failover, which repeats unanswered calls on the next wire, without the repeats that would do harm. */
final class Failover extends FailoverProvider {
    /** Delivery annotations that precede a repeated message, up to its age in milliseconds. The node refuses it if ids of that age are gone. */
    private static final byte[] AGE_MARK = "\0Sq\u00c1\u001d\2\u00a3\u0011x-opt-ferrymq-age\u0080".getBytes(StandardCharsets.ISO_8859_1);
    private static final long RECONNECT_PAUSE_MAX_MS = 1000;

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

    /** A receive ends at its timeout, also without a connection. A browser waits, because its enumeration would seem complete. */
    @Override
    public void pull(JmsConsumerId consumer, long timeout, AsyncResult request) throws ProviderException {
        checkClosed();
        boolean browses = consumer.getProviderHint() instanceof AmqpConsumer link && link.getResourceInfo().isBrowser();
        Deadline deadline = new Deadline(timeout);
        new FailoverRequest(request) {
            @Override
            public void doTask(Provider provider) throws ProviderException {
                provider.pull(consumer, timeout < 0 ? timeout : deadline.leftMillis(), this);
            }

            /** Qpid JMS asks again after each failed attempt to reconnect. */
            @Override
            public boolean succeedsWhenOffline() {
                return !browses && deadline.hasPassed();
            }
        }.run();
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
        private final ByteBuf message;

        Send(JmsOutboundMessageDispatch envelope, AsyncResult request) {
            super(request, getSendTimeout());
            this.envelope = envelope;
            this.message = (ByteBuf) envelope.getPayload();
        }

        @Override
        public void doTask(Provider provider) throws ProviderException {
            Wire wire = connector.current();
            if (!attempts.isEmpty()) {
                ProviderException refusal = refusalAt(wire.origin());
                if (refusal != null) {
                    onFailure(refusal);
                    return;
                }
                long age = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - attempts.get(0).sentAtNanos());
                envelope.setPayload(Unpooled.buffer().writeBytes(AGE_MARK).writeLong(age).writeBytes(message.duplicate()));
            }
            if (wire.storesAtOnce(envelope) && attempts.stream().noneMatch(attempt -> attempt.origin().id().equals(wire.origin().id()))) {
                attempts.add(new Attempt(wire.origin(), System.nanoTime()));
            }
            provider.send(envelope, this);
        }

        /** Gives the node's refusal of a repeat its error code. */
        @Override
        public void onFailure(ProviderException failure) {
            String text = failure.getMessage();
            boolean isInDoubt = !(failure instanceof ProviderIOException) && Reason.IN_DOUBT.equals(Reason.of(text, ""));
            super.onFailure(isInDoubt ? new ProviderException(text, Reason.exception(Reason.IN_DOUBT, text, null)) : failure);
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
            return now.checksRepeats() ? null : attempts.get(0).doubt("a repeat needs FerryMQ 0.4 or later on " + now.name());
        }

        @Override
        protected ProviderException createTimedOutException() {
            return new ProviderSendTimedOutException("sendTimeout has passed; the message may have been stored", envelope.getMessage());
        }
    }

    /**
     * A rollback stops and starts its consumers. Under XA that must not wait for a reconnect, while the other resources hold their locks.
     * Nor must the start that follows a receive's timeout.
     */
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
            return isXa || starts;
        }
    }
}
