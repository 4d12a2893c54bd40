package io.ferrymq.jms;

import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.amqp.AmqpEventSink;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.amqp.AmqpSupport;
import org.apache.qpid.jms.provider.amqp.builders.AmqpResourceBuilder;
import org.apache.qpid.proton.engine.Connection;
import org.apache.qpid.proton.engine.Delivery;

/** Reports a node's refusal of a connection in place of Qpid JMS, which would log a warning for each standby. */
record Refusal(AmqpEventSink builder, AsyncResult opening) implements AmqpEventSink {
    /** Call it on the I/O thread while Qpid JMS builds the open frame. An accepted connection replaces it. */
    static void watch(AmqpProvider amqp, AsyncResult opening) {
        amqp.scheduleExecuteAndPump(() -> {
            Connection connection = amqp.getProtonConnection();
            if (!opening.isComplete() && connection.getContext() instanceof AmqpResourceBuilder<?, ?, ?, ?> builder) {
                connection.setContext(new Refusal(builder, opening));
            }
        });
    }

    @Override
    public void processRemoteClose(AmqpProvider amqp) {
        Connection connection = amqp.getProtonConnection();
        ProviderException cause = AmqpSupport.convertToConnectionClosedException(amqp, connection, connection.getRemoteCondition());
        connection.close();
        opening.onFailure(cause);
    }

    @Override
    public void processRemoteOpen(AmqpProvider amqp) throws ProviderException {
        builder.processRemoteOpen(amqp);
    }

    @Override
    public void processRemoteDetach(AmqpProvider amqp) {
        // Only links have these three events.
    }

    @Override
    public void processDeliveryUpdates(AmqpProvider amqp, Delivery delivery) {
        // As above.
    }

    @Override
    public void processFlowUpdates(AmqpProvider amqp) {
        // As above.
    }
}
