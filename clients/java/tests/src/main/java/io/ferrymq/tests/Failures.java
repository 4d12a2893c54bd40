package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import io.ferrymq.jms.FailureCause;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Failed deliveries count at the queue manager, with their cause. */
class Failures {
    private Queue backouts;
    private Queue queue;

    @BeforeEach
    void define() throws Exception {
        backouts = Site.queue("");
        queue = Site.queue("BOTHRESH(3) BOQNAME(" + backouts + ")");
    }

    private String cause() throws JMSException {
        return Site.take(backouts).getStringProperty("JMS_FerryMQ_DeadLetterCause");
    }

    @Test
    void recoverCountsAndKeepsTheOrder() throws Exception {
        Site.put(queue, "poison", "second", "third");
        List<String> seen = new ArrayList<>();
        try (JMSContext context = Site.factory().createContext(Session.CLIENT_ACKNOWLEDGE)) {
            JMSConsumer consumer = context.createConsumer(queue);
            while (seen.size() < 5) {
                Message message = consumer.receive(Site.PATIENCE);
                seen.add(Site.text(message) + message.getIntProperty("JMSXDeliveryCount"));
                if ("poison".equals(Site.text(message))) {
                    FailureCause.set(new IOException("no\nstock"));
                    context.recover();
                } else {
                    message.acknowledge();
                }
            }
        }
        assertEquals(List.of("poison1", "poison2", "poison3", "second1", "third1"), seen);
        assertEquals("java.io.IOException: no stock", cause());
    }

    @Test
    void aListenerThatThrowsOrRecoversReachesTheThreshold() throws Exception {
        AtomicInteger deliveries = new AtomicInteger();
        try (JMSContext context = Site.factory().createContext()) {
            context.createConsumer(queue).setMessageListener(message -> {
                if (deliveries.incrementAndGet() <= 3) {
                    throw new IllegalArgumentException("bad order", new IOException("no stock"));
                }
                context.recover();
            });
            Site.put(queue, "throws");
            assertEquals("java.lang.IllegalArgumentException: bad order; caused by java.io.IOException: no stock", cause());
            Site.put(queue, "recovers");
            assertFalse(cause().contains("bad order"));
        }
        assertEquals(6, deliveries.get());
    }

    @Test
    void aRollbackHasOnlyItsOwnCause() throws Exception {
        try (JMSContext context = Site.factory().createContext(Session.SESSION_TRANSACTED)) {
            JMSConsumer consumer = context.createConsumer(queue);
            for (boolean explains : List.of(true, false)) {
                Site.put(queue, "poison");
                for (int attempt = 0; attempt < 3; attempt++) {
                    FailureCause.set(new IOException("stale"));
                    assertNotNull(consumer.receive(Site.PATIENCE));
                    if (explains) {
                        FailureCause.set(new IOException("€".repeat(5000)));
                    }
                    context.rollback();
                }
                String cause = cause();
                assertEquals(explains, cause.contains("€€€"), cause);
                assertFalse(cause.contains("stale"));
            }
        }
    }
}
