package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.provider.amqp.AmqpEventSink;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.amqp.AmqpSupport;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.amqp.Symbol;
import org.apache.qpid.proton.amqp.messaging.Accepted;
import org.apache.qpid.proton.amqp.messaging.AmqpValue;
import org.apache.qpid.proton.amqp.messaging.Modified;
import org.apache.qpid.proton.amqp.messaging.Rejected;
import org.apache.qpid.proton.amqp.messaging.Source;
import org.apache.qpid.proton.amqp.messaging.Target;
import org.apache.qpid.proton.amqp.transaction.TransactionalState;
import org.apache.qpid.proton.engine.Delivery;
import org.apache.qpid.proton.engine.Sender;
import org.apache.qpid.proton.engine.Session;
import org.apache.qpid.proton.message.Message;

/**
 * Sends requests to the node; crates/ferrymq-messaging/src/amqp/control.rs lists them. The outcome of each is its answer.
 *
 * <p>It is no JMS producer, because Qpid JMS would repeat its sends on another connection, or drop them in a broken transaction.
 */
final class ControlLink implements AmqpEventSink {
    private static final String ADDRESS = "$ferrymq/control";
    private static final Symbol ANSWER = Symbol.valueOf("x-opt-answer");
    private static final int ENVELOPE_BYTES = 32;

    private final AmqpProvider amqp;
    private final Supplier<Session> session;
    private final Set<Request> unanswered = ConcurrentHashMap.newKeySet();
    private volatile JMSException ending;

    // These belong to the I/O thread.
    private final Deque<Request> unsent = new ArrayDeque<>();
    private Sender sender;
    private long lastTag;

    private record Request(String text, Binary transaction, CompletableFuture<String> answer) {}

    /** It attaches with its first request. */
    ControlLink(AmqpProvider amqp, Supplier<Session> session) {
        this.amqp = amqp;
        this.session = session;
    }

    /** The result fails with the node's reason, or with 2009 if there is no answer. {@code transaction} may be null. */
    CompletableFuture<String> ask(String text, Binary transaction) {
        Request request = new Request(text, transaction, new CompletableFuture<>());
        unanswered.add(request);
        request.answer().whenComplete((answer, failure) -> unanswered.remove(request));
        if (ending != null) {
            request.answer().completeExceptionally(ending);
            return request.answer();
        }
        try {
            amqp.scheduleExecuteAndPump(() -> {
                unsent.add(request);
                if (sender == null) {
                    attach();
                }
                processFlowUpdates(amqp);
            });
        } catch (RejectedExecutionException closed) {
            end("the connection is closed");
        }
        return request.answer();
    }

    static String await(CompletableFuture<String> answer, Deadline deadline) throws JMSException {
        try {
            return answer.get(deadline.leftMillis(), TimeUnit.MILLISECONDS);
        } catch (ExecutionException failure) {
            throw JmsExceptionSupport.create(failure);
        } catch (TimeoutException late) {
            throw Reason.exception(Reason.CONNECTION_BROKEN, "the queue manager has not answered within inDoubtTimeout", late);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            throw Reason.exception(Reason.CONNECTION_BROKEN, "the wait for the queue manager was interrupted", interrupted);
        }
    }

    boolean hasEnded() {
        return ending != null;
    }

    void end(String why) {
        ending = Reason.exception(Reason.CONNECTION_BROKEN, why, null);
        unanswered.forEach(request -> request.answer().completeExceptionally(ending));
    }

    private void attach() {
        Target target = new Target();
        target.setAddress(ADDRESS);
        sender = session.get().sender("ferrymq-control:" + UUID.randomUUID());
        sender.setSource(new Source());
        sender.setTarget(target);
        sender.setContext(this);
        sender.open();
    }

    @Override
    public void processFlowUpdates(AmqpProvider provider) {
        while (ending == null && sender.getCredit() > 0 && !unsent.isEmpty()) {
            send(unsent.remove());
        }
        // The node is about to move the connection, and gives no more credit.
        if (sender.getDrain()) {
            sender.drained();
            while (!unsent.isEmpty()) {
                unsent.remove().answer().completeExceptionally(Reason.exception(Reason.CONNECTION_BROKEN, "the connection is moving", null));
            }
        }
    }

    private void send(Request request) {
        Message message = Message.Factory.create();
        message.setBody(new AmqpValue(request.text()));
        byte[] encoded = new byte[3 * request.text().length() + ENVELOPE_BYTES];
        int length = message.encode(encoded, 0, encoded.length);
        lastTag++;
        Delivery delivery = sender.delivery(ByteBuffer.allocate(Long.BYTES).putLong(lastTag).array());
        delivery.setContext(request);
        if (request.transaction() != null) {
            TransactionalState state = new TransactionalState();
            state.setTxnId(request.transaction());
            delivery.disposition(state);
        }
        sender.send(encoded, 0, length);
        sender.advance();
    }

    @Override
    public void processDeliveryUpdates(AmqpProvider provider, Delivery delivery) {
        if (!delivery.remotelySettled()) {
            return;
        }
        delivery.settle();
        CompletableFuture<String> answer = ((Request) delivery.getContext()).answer();
        Object outcome = delivery.getRemoteState() instanceof TransactionalState state ? state.getOutcome() : delivery.getRemoteState();
        if (outcome instanceof Rejected rejected) {
            String text = AmqpSupport.extractErrorMessage(rejected.getError());
            answer.completeExceptionally(Reason.exception(Reason.of(text, Reason.FUNCTION_NOT_SUPPORTED), text, null));
        } else if (outcome instanceof Accepted) {
            answer.complete("");
        } else if (outcome instanceof Modified modified && modified.getMessageAnnotations() != null && modified.getMessageAnnotations().get(ANSWER) instanceof String text) {
            answer.complete(text);
        } else {
            answer.completeExceptionally(Reason.exception(Reason.CONNECTION_BROKEN, "the node has settled a request without an answer: " + outcome, null));
        }
    }

    @Override
    public void processRemoteOpen(AmqpProvider provider) {
        // Credit follows, or a detach.
    }

    @Override
    public void processRemoteDetach(AmqpProvider provider) {
        processRemoteClose(provider);
    }

    @Override
    public void processRemoteClose(AmqpProvider provider) {
        sender.close();
        end(AmqpSupport.extractErrorMessage(sender.getRemoteCondition()));
    }
}
