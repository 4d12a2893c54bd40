package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.Connection;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** A queue manager that gets more put ids than it can keep. */
class DroppedIds {
    private static final Path CONFIGURATION = Site.DIRECTORY.resolve("node2/ferrymq.toml");
    /** With the least memory, a node keeps up to 87,381. */
    private static final int MORE_THAN_KEPT = 90_000;

    private String original;

    @BeforeEach
    void shrinkMemory() throws Exception {
        original = Files.readString(CONFIGURATION);
        restartWith(original + "\n[limits]\nmemory = \"256MiB\"\n");
    }

    @AfterEach
    void restoreMemory() throws Exception {
        restartWith(original);
    }

    private static void restartWith(String configuration) throws Exception {
        Site.harness("kill", 2);
        Files.writeString(CONFIGURATION, configuration);
        Site.harness("start", 2);
        Site.await("QM2", () -> {
            try {
                Site.factory(Site.CCDT, "QM2").createConnection().close();
                return true;
            } catch (JMSException starting) {
                return false;
            }
        });
    }

    /** Nobody subscribes, so only the ids are stored. */
    private static void publishMoreThanKept() throws JMSException {
        try (JmsConnection connection = (JmsConnection) Site.factory(Site.CCDT, "QM2").createConnection()) {
            connection.setForceAsyncSend(true);
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(session.createTopic("unheard"));
            for (int i = 0; i < MORE_THAN_KEPT; i++) {
                producer.send(session.createMessage());
            }
            connection.setForceAsyncSend(false);
            producer.send(session.createMessage());
        }
    }

    @Test
    void aSendIsNotRepeatedOnceIdsOfItsAgeAreDropped() throws Exception {
        Queue queue = new JmsQueue("DROPPED");
        Site.ferrymq("mqsc", "QM2", "-e", "DEFINE QLOCAL(DROPPED)");
        try (Relay relay = new Relay(); JMSContext receiver = Site.factory(Site.CCDT, "QM2").createContext()) {
            relay.leadTo(Site.listener(2, "mq"));
            try (Connection connection = Site.factory(Site.table(Site.entry(relay.address(), "CN=QM2")), "*QM1").createConnection()) {
                Session session = connection.createSession();
                MessageProducer producer = session.createProducer(queue);
                relay.loseAnswers();
                Future<Void> send = Site.inBackground(() -> {
                    producer.send(session.createTextMessage("payment"));
                    return null;
                });
                JMSConsumer consumer = receiver.createConsumer(queue);
                assertEquals("payment", consumer.receiveBody(String.class, Site.PATIENCE));
                relay.leadTo(null);
                relay.cut();
                publishMoreThanKept();
                relay.leadTo(Site.listener(2, "mq"));
                JMSException doubt = assertInstanceOf(JMSException.class, assertThrows(ExecutionException.class, send::get).getCause());
                assertEquals("9002", doubt.getErrorCode());
                assertTrue(doubt.getMessage().contains("its id may have been dropped"), doubt::toString);
                Assertions.assertNull(consumer.receiveNoWait());
            }
        }
    }
}
