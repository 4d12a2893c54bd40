package io.ferrymq.jms;

import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.function.Function;
import java.util.function.Predicate;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.meta.JmsSessionInfo;
import org.apache.qpid.jms.meta.JmsTransactionId;
import org.apache.qpid.jms.meta.JmsTransactionInfo;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.amqp.AmqpConsumer;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.amqp.AmqpSession;
import org.apache.qpid.jms.provider.exceptions.ProviderExceptionSupport;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.engine.Delivery;

/** What one wire knows of a JMS session. */
final class WireSession {
    private final AmqpProvider amqp;
    private final JmsSessionInfo info;
    private final ControlLink control;
    private final Set<JmsConsumerInfo> consumers = ConcurrentHashMap.newKeySet();
    private volatile boolean hasHadConsumer;
    /** The last one that was declared on this wire. */
    private volatile JmsTransactionInfo transaction;

    /** A call of the provider. */
    @FunctionalInterface
    interface Step {
        void run(AsyncResult result) throws ProviderException;
    }

    /** Call it as soon as the session is open: its transaction coordinator replaces the provider's hint. */
    WireSession(AmqpProvider amqp, JmsSessionInfo info) {
        this.amqp = amqp;
        this.info = info;
        control = new ControlLink(amqp, ((AmqpSession) info.getId().getProviderHint())::getEndpoint);
    }

    ControlLink control() {
        return control;
    }

    void add(JmsConsumerInfo consumer) {
        consumers.add(consumer);
        hasHadConsumer = true;
    }

    void remove(JmsConsumerInfo consumer) {
        consumers.remove(consumer);
    }

    void declare(JmsTransactionInfo next) {
        transaction = next;
    }

    /** The node's id of a transaction; null unless it is open on this wire. Each wire numbers its transactions anew. */
    Binary idOf(JmsTransactionId wanted) {
        JmsTransactionInfo open = transaction;
        return open != null && open.getId().equals(wanted) ? (Binary) wanted.getProviderTxId() : null;
    }

    boolean isTransacted() {
        return info.isTransacted();
    }

    /** Whether it was restored without a transaction, as happens if the application is in a call at that moment. */
    boolean lacksTransaction() {
        return info.isTransacted() && transaction == null;
    }

    /** The open transaction can only roll back. */
    void breakTransaction() {
        Optional.ofNullable(transaction).ifPresent(open -> open.setInDoubt(true));
    }

    /** Runs a step that fails deliveries, with the cause that this thread has set. */
    void explain(Step step, AsyncResult request) throws ProviderException {
        String cause = takeCause();
        if (cause == null) {
            step.run(request);
        } else {
            report(withCause(cause, step), request);
        }
    }

    /** One transaction may roll back a sending session before the receiving one. */
    private String takeCause() {
        return hasHadConsumer ? FailureCause.take() : null;
    }

    /**
     * Rolls back a transaction that a reconnect has broken. Left to itself, Qpid JMS would return the prefetched messages and
     * still deliver them from its buffer, or drop them from its buffer without returning them.
     */
    void rollBackBroken(Step rollback, AsyncResult request) {
        withoutPrefetched(WireSession::receives, takeCause(), rollback, request);
    }

    /** Fails the delivered messages at the queue manager. The prefetched ones return with them, or they would overtake them. */
    void recover(AsyncResult request) {
        withoutPrefetched(WireSession::hasDelivered, FailureCause.take(), result -> amqp.acknowledge(info.getId(), ACK_TYPE.MODIFIED_FAILED, result), request);
    }

    /** Runs a step while some consumers are stopped and have returned their prefetched messages. {@code cause} may be null. */
    private void withoutPrefetched(Predicate<JmsConsumerInfo> chosen, String cause, Step step, AsyncResult request) {
        Executor io = amqp::scheduleExecuteAndPump;
        report(CompletableFuture.supplyAsync(() -> consumers.stream().filter(chosen).toList(), io).thenCompose(busy ->
                forAll(busy, consumer -> result -> amqp.stop(consumer, result))
                        .thenRunAsync(() -> busy.forEach(WireSession::releasePrefetched), io)
                        .thenCompose(done -> cause == null ? run(step) : withCause(cause, step))
                        .thenCompose(done -> forAll(busy, consumer -> result -> amqp.start(consumer, result)))), request);
    }

    private static boolean receives(JmsConsumerInfo consumer) {
        return !consumer.isClosed() && !consumer.isBrowser();
    }

    private static boolean hasDelivered(JmsConsumerInfo consumer) {
        if (!consumer.isClosed() && consumer.getId().getProviderHint() instanceof AmqpConsumer link) {
            for (Delivery delivery = link.getEndpoint().head(); delivery != null; delivery = delivery.next()) {
                if (delivery.getContext() instanceof JmsInboundMessageDispatch message && message.isDelivered()) {
                    return true;
                }
            }
        }
        return false;
    }

    private static void releasePrefetched(JmsConsumerInfo consumer) {
        QpidInternals.clearBuffer(consumer);
        ((AmqpConsumer) consumer.getId().getProviderHint()).postRollback();
    }

    /** The step runs even if the node does not take the cause. */
    private CompletableFuture<Void> withCause(String cause, Step step) {
        return control.ask("cause " + cause, null).exceptionally(refusal -> "")
                .thenCompose(answer -> run(step))
                .whenComplete((done, failure) -> control.ask("cause", null));
    }

    private static CompletableFuture<Void> forAll(List<JmsConsumerInfo> all, Function<JmsConsumerInfo, Step> step) {
        return CompletableFuture.allOf(all.stream().map(step).map(WireSession::run).toArray(CompletableFuture[]::new));
    }

    private static CompletableFuture<Void> run(Step step) {
        StepResult result = new StepResult();
        try {
            step.run(result);
        } catch (ProviderException failure) {
            result.onFailure(failure);
        }
        return result;
    }

    private static void report(CompletableFuture<Void> steps, AsyncResult request) {
        steps.whenComplete((done, failure) -> {
            if (failure == null) {
                request.onSuccess();
            } else {
                request.onFailure(ProviderExceptionSupport.createOrPassthroughFatal(failure.getCause()));
            }
        });
    }

    private static final class StepResult extends CompletableFuture<Void> implements AsyncResult {
        @Override
        public void onSuccess() {
            complete(null);
        }

        @Override
        public void onFailure(ProviderException failure) {
            completeExceptionally(failure);
        }

        @Override
        public boolean isComplete() {
            return isDone();
        }
    }
}
