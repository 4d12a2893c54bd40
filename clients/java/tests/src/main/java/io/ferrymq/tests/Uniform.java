package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.FailureCause;
import io.ferrymq.jms.FerryConnectionFactory;
import jakarta.jms.JMSContext;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import jakarta.jms.TransactionRolledBackException;
import jakarta.jms.XAConnection;
import java.io.IOException;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.JmsTopic;
import org.junit.jupiter.api.Test;

/** The members of a uniform cluster send the library to each other's listen.mq. */
class Uniform {
    private static FerryConnectionFactory through(int node, String peerName) throws IOException {
        return Site.factory(Site.table(entry(node, peerName)), "*UNIFORM");
    }

    private static String entry(int node, String peerName) throws IOException {
        return Site.entry(Site.listener(node, "mq"), peerName).replace("\"QM1\"", "\"UNIFORM\"");
    }

    @Test
    void aClientIdIsRelayedToItsHomeOrRedirectedWithinSslPeer() throws Exception {
        Site.harness("expect", "FMQ9420W");
        Topic topic = new JmsTopic("prices");
        try (JMSContext context = Site.factory(Site.CCDT, "QM2").createContext()) {
            context.setClientID("billing");
            context.createDurableConsumer(topic, "sub").close();
            context.createProducer().send(topic, "kept");
        }
        // With several addresses it is redirected.
        FerryConnectionFactory strict = Site.factory(Site.table(entry(1, "CN=QM1"), entry(1, "CN=QM1")), "*UNIFORM");
        strict.setClientID("billing");
        Site.fails("2398", "CN=QM2", strict::createConnection);
        try (JMSContext context = through(1, "CN=QM1").createContext()) {
            context.setClientID("billing");
            assertEquals("kept", context.createDurableConsumer(topic, "sub").receiveBody(String.class, Site.PATIENCE));
        }
    }

    @Test
    void anXaConnectionIsToldOfAHomeElsewhere() throws Exception {
        Topic topic = new JmsTopic("rates");
        try (JMSContext home = Site.factory(Site.CCDT, "QM2").createContext(); XAConnection pinned = Site.factory().createXAConnection()) {
            home.createSharedDurableConsumer(topic, "shared");
            Site.fails(null, "9022", () -> pinned.createXASession().createSharedDurableConsumer(topic, "shared"));
        }
    }

    /** A client id without subscriptions does not return to its member, so the second member must ask the first. */
    @Test
    void anUnansweredSendIsRepeatedWithinTheCluster() throws Exception {
        try (Relay relay = new Relay()) {
            FerryConnectionFactory factory = Site.factory(Site.table(Site.entry(relay.address(), "")), "*QM1");
            factory.setClientID("payments");
            assertEquals("stored", Commits.repeatAt(2, relay, factory, Site.queue(""), true));
        }
    }

    @Test
    void aSuspendedMemberMovesAConnectionWhoseCommitsStayExact() throws Exception {
        Queue queue = new JmsQueue("ORDERS");
        int first = Site.listener(3, "mq").getPort();
        Set<String> committed = new HashSet<>();
        try (JmsConnection connection = (JmsConnection) through(3, "OU=Nodes").createConnection()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            MessageProducer producer = session.createProducer(queue);
            // This attaches a control link, which must give up its credit for the move.
            session.createConsumer(queue).close();
            FailureCause.set(new IOException());
            session.rollback();
            assertEquals(first, connection.getConnectedURI().getPort());
            Site.ferrymq("mqsc", "QM3", "-e", "SUSPEND QMGR CLUSTER(UNIFORM)");
            AtomicInteger number = new AtomicInteger();
            Site.await("a commit at another member", () -> {
                String text = "order " + number.incrementAndGet();
                producer.send(session.createTextMessage(text));
                try {
                    session.commit();
                } catch (TransactionRolledBackException moved) {
                    return false;
                }
                return committed.add(text) && connection.getConnectedURI().getPort() != first;
            });
            MessageConsumer consumer = connection.createSession().createConsumer(queue);
            connection.start();
            while (!committed.isEmpty()) {
                assertTrue(committed.remove(Site.text(consumer.receive(Site.PATIENCE))));
            }
            assertNull(consumer.receiveNoWait());
        }
    }
}
