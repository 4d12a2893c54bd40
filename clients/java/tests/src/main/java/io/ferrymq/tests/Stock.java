package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.ferrymq.jms.StockTls;
import jakarta.jms.Connection;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.ServerSession;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** What the manual says that a stock client gives up. If a case fails with a newer Qpid JMS, the library may need less. */
class Stock {
    private Relay relay;
    private Connection connection;
    private Queue queue;

    @BeforeEach
    void connect() throws Exception {
        queue = Site.queue("BOTHRESH(2) BOQNAME(ORDERS.BACKOUT)");
        relay = new Relay();
        relay.leadTo(Site.listener(1, "amqp"));
        JmsConnectionFactory factory = new JmsConnectionFactory("failover:(amqps://" + relay.address().getHostString() + ":" + relay.address().getPort() + ")");
        factory.setSslContext(StockTls.like(Site.factory()));
        connection = factory.createConnection();
        connection.start();
    }

    @AfterEach
    void close() throws Exception {
        connection.close();
        relay.close();
    }

    @Test
    void aCommitThatTookEffectIsReportedAsRolledBack() throws Exception {
        Session session = Commits.send(connection, queue);
        relay.loseAnswers();
        Future<Void> commit = Commits.commit(session);
        Site.take(queue);
        relay.interrupt(connection);
        assertInstanceOf(TransactionRolledBackException.class, assertThrows(ExecutionException.class, commit::get).getCause());
    }

    @Test
    void recoverPassesTheThreshold() throws Exception {
        Site.put(queue, "poison");
        Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer consumer = session.createConsumer(queue);
        for (int count = 1; count < 10; count++) {
            assertEquals(count, consumer.receive(Site.PATIENCE).getIntProperty("JMSXDeliveryCount"));
            session.recover();
        }
    }

    @Test
    void aConnectionConsumerLosesAMessageInARollback() throws Exception {
        Site.put(queue, "lost");
        Session session = connection.createSession(Session.SESSION_TRANSACTED);
        AtomicInteger deliveries = new AtomicInteger();
        session.setMessageListener(message -> {
            deliveries.incrementAndGet();
            Assertions.assertDoesNotThrow(session::rollback);
        });
        connection.createConnectionConsumer(queue, null, () -> new ServerSession() {
            @Override
            public Session getSession() {
                return session;
            }

            @Override
            public void start() {
                session.run();
            }
        }, 1);
        Site.await("the loss", () -> deliveries.get() > 0 && Site.mqsc("DISPLAY QLOCAL(" + queue + ") CURDEPTH").contains("CURDEPTH(0)"));
        connection.close();
        assertEquals(1, deliveries.get());
        assertEquals(List.of(), Site.drain(queue));
    }
}
