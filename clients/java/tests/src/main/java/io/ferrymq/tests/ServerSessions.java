package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import jakarta.jms.Connection;
import jakarta.jms.ConnectionConsumer;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.ServerSession;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.JmsTopic;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.Test;

/** The connection consumer, with a pool that behaves as an application server's does. */
class ServerSessions {
    private final BlockingQueue<ServerSession> idle = new LinkedBlockingQueue<>();
    private final BlockingQueue<String> committed = new LinkedBlockingQueue<>();

    private ServerSession next() throws JMSException {
        try {
            return idle.take();
        } catch (InterruptedException interrupted) {
            throw JmsExceptionSupport.create(interrupted);
        }
    }

    private void add(Session session) throws JMSException {
        session.setMessageListener(message -> Assertions.assertDoesNotThrow(() -> deliver(((XASession) session).getXAResource(), message)));
        idle.add(new ServerSession() {
            @Override
            public Session getSession() {
                return session;
            }

            @Override
            public void start() {
                Site.inBackground(() -> {
                    session.run();
                    return idle.add(this);
                });
            }
        });
    }

    /** Starts no transaction for the first delivery, rolls back the second, and commits the third. */
    private void deliver(XAResource resource, Message message) throws JMSException, XAException {
        int count = message.getIntProperty("JMSXDeliveryCount");
        Xid xid = new TestXid("delivery");
        if (count > 1) {
            resource.start(xid, XAResource.TMNOFLAGS);
            resource.end(xid, XAResource.TMSUCCESS);
        }
        if (count == 2) {
            resource.rollback(xid);
        } else if (count > 2) {
            resource.commit(xid, true);
            committed.add(Site.text(message) + count);
        }
    }

    @Test
    void aMessageReturnsUntilTheContainerCommitsIt() throws Exception {
        Queue queue = Site.queue("");
        Topic durable = new JmsTopic("durable/" + queue);
        try (XAConnection connection = Site.factory().createXAConnection()) {
            connection.setClientID(queue.toString());
            add(connection.createXASession());
            add(connection.createXASession());
            for (Destination source : List.of(queue, new JmsTopic("news/" + queue), durable)) {
                ConnectionConsumer consumer = durable.equals(source) ? connection.createDurableConnectionConsumer(durable, "sub", null, this::next, 1)
                        : connection.createConnectionConsumer(source, null, this::next, 1);
                Site.put(source, "a", "b");
                connection.start();
                assertEquals(Set.of("a3", "b3"), Set.of(committed.take(), committed.take()));
                consumer.close();
                Site.await("the sessions' return", () -> idle.size() == 2);
                assertNull(committed.poll());
            }
        }
        assertEquals(List.of(), Site.drain(queue));
    }

    @Test
    void sessionsWithoutXaAreRefused() throws Exception {
        try (Connection connection = Site.factory().createConnection()) {
            add(connection.createSession());
            Site.fails("2298", "XA sessions", () -> connection.createConnectionConsumer(new JmsQueue("ORDERS"), null, this::next, 1));
        }
    }
}
