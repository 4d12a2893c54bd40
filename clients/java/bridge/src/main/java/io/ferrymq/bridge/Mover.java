package io.ferrymq.bridge;

import io.ferrymq.jms.FailureCause;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageFormatException;
import jakarta.jms.MessageProducer;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import jakarta.transaction.TransactionManager;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Pattern;
import javax.transaction.xa.XAResource;
import org.apache.qpid.jms.JmsConnection;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Moves the messages of one queue to the other broker, each batch in one transaction with both. One thread uses it at a time. */
final class Mover {
    private static final Logger LOG = LoggerFactory.getLogger(Mover.class);
    private static final long RECEIVE_MS = 1000;
    private static final long PAUSE_MS = 2000;
    private static final int BATCH_MAX = 100;
    /** FerryMQ's refusals of a message's length or content, which no repeat changes. */
    private static final Pattern FINAL_REFUSAL = Pattern.compile("(?s)(2010|2030|2031|2218|2442)\\b.*|.*\\[condition = amqp:(link:message-size-exceeded|decode-error)].*");

    private final TransactionManager transactions;
    private final Route route;
    /** The causes for which the target has refused messages, by their ids. That ends the transaction, so they are set aside when they return. */
    private final Map<String, String> refused = new HashMap<>();
    /** After a rollback its messages move one by one, so that none is charged for the failure of another again. */
    private int singles;
    private volatile long failedAt;

    /**
     * @param aside the queue at the source for messages that cannot move
     * @param ledger null unless the bridge drains
     */
    record Route(Broker source, String from, Broker target, String to, String aside, Copier copier, Ledger ledger) {}

    private record Ends(XASession receiving, MessageConsumer consumer, XASession sending, MessageProducer producer) {}

    /** {@code failedAt} is when an earlier transaction may have been cut off, in milliseconds since 1970. */
    Mover(TransactionManager transactions, Route route, long failedAt) {
        this.transactions = transactions;
        this.route = route;
        this.failedAt = failedAt;
    }

    Route route() {
        return route;
    }

    long failedAt() {
        return failedAt;
    }

    /** Runs for good, or while draining until no message comes. Returns whether any came. */
    boolean run() {
        boolean hasReceived = false;
        while (true) {
            // The target comes first. While it is down nothing is received, so no message uses up its attempts.
            try (XAConnection out = route.target().connect(); XAConnection in = route.source().connect()) {
                XASession sending = out.createXASession();
                MessageProducer producer = sending.createProducer(sending.createQueue(route.to()));
                XASession receiving = in.createXASession();
                Ends ends = new Ends(receiving, receiving.createConsumer(receiving.createQueue(route.from())), sending, producer);
                in.start();
                while (moveBatch(ends, out) || route.ledger() == null) {
                    hasReceived = true;
                }
                return hasReceived;
            } catch (RefusedException refusal) {
                hasReceived = true;
            } catch (Exception failure) {
                failedAt = System.currentTimeMillis();
                LOG.warn("{} to {} has stopped, and will start again: {}", route.from(), route.to(), failure.toString());
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(PAUSE_MS));
            }
        }
    }

    private boolean moveBatch(Ends ends, XAConnection out) throws Exception {
        int limit = singles > 0 ? 1 : BATCH_MAX;
        if (out instanceof JmsConnection ferry) {
            // Otherwise a refusal shows only at the commit, and without its message.
            ferry.setForceSyncSend(singles > 0);
        }
        int received = 0;
        int moved = 0;
        int singlesAfter = Math.max(0, singles - 1);
        transactions.begin();
        try {
            enlist(ends.receiving().getXAResource());
            Message message = ends.consumer().receive(RECEIVE_MS);
            if (message != null) {
                enlist(ends.sending().getXAResource());
            }
            long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(RECEIVE_MS);
            while (message != null) {
                received++;
                singles = Math.max(singles, received);
                moved += move(message, ends) ? 1 : 0;
                message = received < limit && System.nanoTime() - deadline < 0 ? ends.consumer().receiveNoWait() : null;
            }
            if (received > 0 && route.ledger() != null) {
                enlist(route.ledger().with(new Ledger.Counts(moved, received - moved)));
            }
        } catch (Exception failure) {
            FailureCause.set(failure);
            transactions.rollback();
            throw failure;
        }
        transactions.commit();
        singles = singlesAfter;
        return received > 0;
    }

    private void enlist(XAResource resource) throws Exception {
        if (!transactions.getTransaction().enlistResource(resource)) {
            throw new JMSException("the broker cannot join the transaction");
        }
    }

    /** Returns false if it has set the message aside. */
    private boolean move(Message message, Ends ends) throws JMSException, IllegalAccessException, RefusedException {
        String id = message.getJMSMessageID();
        if (refused.containsKey(id)) {
            return setAside(message, refused.remove(id), ends.receiving());
        }
        Message copy;
        try {
            copy = route.copier().copy(message, ends.sending());
        } catch (JMSException | RuntimeException failure) {
            // This fails if the cause is the loss of the target.
            ends.sending().createMessage();
            return setAside(message, failure.toString(), ends.receiving());
        }
        try {
            send(ends.producer(), copy, message);
            return true;
        } catch (JMSException failure) {
            if (failure instanceof MessageFormatException || FINAL_REFUSAL.matcher(String.valueOf(failure.getMessage())).matches()) {
                refused.put(id, failure.toString());
                throw new RefusedException(failure);
            }
            throw (JMSException) new JMSException("message " + id + " was not sent: " + failure).initCause(failure);
        }
    }

    /** The source can hold it unchanged, whatever is wrong with it. */
    private boolean setAside(Message message, String cause, XASession session) throws JMSException, IllegalAccessException {
        String id = message.getJMSMessageID();
        LOG.warn("message {} of {} goes to {}: {}", id, route.from(), route.aside(), cause);
        Map<String, Object> properties = new HashMap<>();
        if (!Internals.unlockProperties(message)) {
            properties.putAll(Copier.properties(message));
            properties.keySet().removeIf(name -> name.matches("JMSX(?!Group).*"));
            message.clearProperties();
        }
        properties.putAll(Map.of("BridgeCause", cause, "BridgeSource", route.from(), "OriginalMessageID", String.valueOf(id)));
        for (Map.Entry<String, Object> property : properties.entrySet()) {
            message.setObjectProperty(property.getKey(), property.getValue());
        }
        try (MessageProducer producer = session.createProducer(session.createQueue(route.aside()))) {
            send(producer, message, message);
        }
        return false;
    }

    private static void send(MessageProducer producer, Message message, Message original) throws JMSException {
        long lifetime = original.getJMSExpiration() == 0 ? 0 : Math.max(1, original.getJMSExpiration() - System.currentTimeMillis());
        producer.send(message, original.getJMSDeliveryMode(), original.getJMSPriority(), lifetime);
    }

    /** Ends a transaction without being an outage. */
    private static final class RefusedException extends Exception {
        private static final long serialVersionUID = 1L;

        RefusedException(JMSException cause) {
            super(cause);
        }
    }
}
