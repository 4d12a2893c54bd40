package io.ferrymq.bridge;

import io.ferrymq.jms.FailureCause;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import jakarta.transaction.TransactionManager;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Moves the messages of one queue to the other broker, each in one transaction with both.
 *
 * @param replyQueues for a reply queue at the source, the queue at the target whose messages are moved to it
 */
record Mover(TransactionManager transactions, Broker source, String from, Broker target, String to, Map<String, String> replyQueues) implements Runnable {
    private static final Logger LOG = LoggerFactory.getLogger(Mover.class);
    private static final long RECEIVE_MS = 1000;
    private static final long PAUSE_MS = 2000;

    @Override
    public void run() {
        while (!Thread.currentThread().isInterrupted()) {
            // The target comes first. While it is down nothing is received, so no message uses up its attempts.
            try (XAConnection out = target.connect(); XAConnection in = source.connect()) {
                XASession sending = out.createXASession();
                MessageProducer producer = sending.createProducer(sending.createQueue(to));
                XASession receiving = in.createXASession();
                MessageConsumer consumer = receiving.createConsumer(receiving.createQueue(from));
                in.start();
                while (!Thread.currentThread().isInterrupted()) {
                    moveOne(receiving, consumer, sending, producer);
                }
            } catch (Exception failure) {
                LOG.warn("{} to {} has stopped, and will start again: {}", from, to, failure.toString());
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(PAUSE_MS));
            }
        }
    }

    private void moveOne(XASession receiving, MessageConsumer consumer, XASession sending, MessageProducer producer) throws Exception {
        transactions.begin();
        try {
            enlist(receiving);
            Message message = consumer.receive(RECEIVE_MS);
            if (message != null) {
                enlist(sending);
                long lifetime = message.getJMSExpiration() == 0 ? 0 : Math.max(1, message.getJMSExpiration() - System.currentTimeMillis());
                adapt(message, sending);
                producer.send(message, message.getJMSDeliveryMode(), message.getJMSPriority(), lifetime);
            }
        } catch (Exception failure) {
            FailureCause.set(failure);
            transactions.rollback();
            throw failure;
        }
        transactions.commit();
    }

    private void enlist(XASession session) throws Exception {
        if (!transactions.getTransaction().enlistResource(session.getXAResource())) {
            throw new JMSException("the broker cannot join the transaction");
        }
    }

    /** The target gives the message a new id, so the old one travels as a property, and as the correlation id of a request that has none. */
    private void adapt(Message message, Session sending) throws JMSException {
        Map<String, Object> properties = new HashMap<>();
        for (Enumeration<?> names = message.getPropertyNames(); names.hasMoreElements();) {
            String name = (String) names.nextElement();
            if (!name.startsWith("JMS") || name.startsWith("JMSXGroup")) {
                properties.put(name, message.getObjectProperty(name));
            }
        }
        properties.putIfAbsent("OriginalMessageID", message.getJMSMessageID());
        message.clearProperties();
        for (Map.Entry<String, Object> property : properties.entrySet()) {
            message.setObjectProperty(property.getKey(), property.getValue());
        }
        if (message.getJMSReplyTo() != null) {
            String replyQueue = message.getJMSReplyTo() instanceof Queue queue ? replyQueues.get(queue.getQueueName()) : null;
            if (replyQueue == null) {
                throw new JMSException("the bridge has no route back to " + message.getJMSReplyTo() + "; add one");
            }
            message.setJMSReplyTo(sending.createQueue(replyQueue));
            if (message.getJMSCorrelationID() == null) {
                message.setJMSCorrelationID(message.getJMSMessageID());
            }
        }
    }
}
