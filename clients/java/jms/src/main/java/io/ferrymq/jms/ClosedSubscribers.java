package io.ferrymq.jms;

import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.amqp.AmqpConsumer;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.proton.engine.EndpointState;
import org.apache.qpid.proton.engine.Receiver;

/**
 * The links of one wire's closed subscribers. One that was closed in a transaction detaches at its end, and Qpid JMS does not wait for that.
 * The subscription's next link has the same name, and would take the node's answer for its own.
 */
final class ClosedSubscribers {
    private static final long POLL_MS = 1;

    private final AmqpProvider amqp;
    private final Queue<AmqpConsumer> links = new ConcurrentLinkedQueue<>();

    ClosedSubscribers(AmqpProvider amqp) {
        this.amqp = amqp;
    }

    void add(JmsConsumerInfo consumer) {
        if (consumer.getSubscriptionName() != null && consumer.getId().getProviderHint() instanceof AmqpConsumer link) {
            links.add(link);
        }
    }

    /** Runs a step once no link of the subscription is detaching. A null name is no subscription. */
    void runAfter(String subscription, WireSession.Step step, AsyncResult request) throws ProviderException {
        if (subscription == null || links.isEmpty()) {
            step.run(request);
        } else {
            amqp.scheduleExecuteAndPump(() -> poll(subscription, step, request));
        }
    }

    private void poll(String subscription, WireSession.Step step, AsyncResult request) {
        links.removeIf(ClosedSubscribers::hasEnded);
        for (AmqpConsumer link : links) {
            if (subscription.equals(link.getResourceInfo().getSubscriptionName()) && isDetaching(link.getEndpoint())) {
                link.getSession().schedule(() -> poll(subscription, step, request), POLL_MS);
                return;
            }
        }
        try {
            step.run(request);
        } catch (ProviderException failure) {
            request.onFailure(failure);
        }
    }

    private static boolean hasEnded(AmqpConsumer link) {
        Receiver receiver = link.getEndpoint();
        return receiver.getRemoteState() != EndpointState.ACTIVE || receiver.getSession().getRemoteState() != EndpointState.ACTIVE;
    }

    private static boolean isDetaching(Receiver receiver) {
        return receiver.detached() || receiver.getLocalState() == EndpointState.CLOSED;
    }
}
