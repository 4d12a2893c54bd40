import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.lang.ProcessBuilder.Redirect;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.qpid.jms.message.JmsMessageSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The queue manager decides when a message is delivered again, and when it is dead-lettered. */
class Redelivery extends Cases {
    private static final String DEAD_LETTER = "JMS_FerryMQ_DeadLetter";

    private static void startAndKill(String... program) throws Exception {
        List<String> command = new ArrayList<>(List.of("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path")));
        command.addAll(List.of(program));
        Process client = new ProcessBuilder(command).redirectError(Redirect.INHERIT).start();
        try {
            assertEquals("ready", client.inputReader().readLine());
        } finally {
            client.toHandle().destroyForcibly();
            client.waitFor();
        }
    }

    private void awaitNoConsumers() throws Exception {
        Node.eventually("0", () -> Node.attribute("DISPLAY QSTATUS(" + name + ") IPPROCS", "IPPROCS"));
    }

    @Test
    void aDeadLetterIsReceivedAfterItsTimeToLive() throws Exception {
        Queue backout = backoutAfter(1);
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        session.createProducer(queue).send(session.createTextMessage("late"), DeliveryMode.PERSISTENT, 4, 8000);
        long expiration = receive(consumer).getJMSExpiration();
        worker.rollback();
        Thread.sleep(Math.max(0, expiration + 3000 - System.currentTimeMillis()));
        Message deadLetter = receive(session.createConsumer(backout));
        assertEquals(List.of("late", 0L), List.of(deadLetter.getBody(String.class), deadLetter.getJMSExpiration()));
    }

    @Test
    void aMessageMovesToTheBackoutQueueAfterBothreshRollbacks() throws Exception {
        Queue backout = backoutAfter(3);
        send(session, queue, "poison", "good");
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        for (int attempt = 1; attempt <= 3; attempt++) {
            expect(consumer, "poison", attempt);
            worker.rollback();
        }
        expect(consumer, "good", 1);
        Message deadLetter = receive(session.createConsumer(backout));
        assertEquals("poison", deadLetter.getBody(String.class));
        assertEquals(2362, deadLetter.getIntProperty(DEAD_LETTER + "Reason"));
        assertEquals(name, deadLetter.getStringProperty(DEAD_LETTER + "Queue"));
    }

    @Test
    void aPolicyDelaysTheRedeliveryWhileOtherMessagesPass() throws Exception {
        Node.mqsc("DEFINE REDELIVERY('" + name + "') MAXFAIL(2) INITDELAY(3600000) MAXDELAY(3600000) DLQMODE(INDIVIDUAL)");
        send(session, queue, "poison", "good");
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        expect(consumer, "poison", 1);
        worker.rollback();
        expectOnly(consumer, "good");
        worker.commit();
        Node.ferrymq("dlq", "retry", name, "--all", "--yes");
        expect(consumer, "poison", 2);
        worker.rollback();
        expectOnly(session.createQueue("DLQ." + name), "poison");
    }

    @Test
    void nothingOvertakesAFailedMessageUnderStrictOrder() throws Exception {
        Node.mqsc("DEFINE REDELIVERY('" + name + "') MAXFAIL(5) INITDELAY(200) ORDER(STRICT)");
        send(session, queue, "a", "b");
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        expect(consumer, "a", 1);
        worker.rollback();
        expect(consumer, "a", 2);
        worker.commit();
        expect(consumer, "b", 1);
    }

    @Test
    void onlyThePoisonMessageOfABatchIsDeadLettered() throws Exception {
        Queue backout = backoutAfter(2);
        send(session, queue, "a", "poison", "b");
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        expectOnly(consumer, "a", "poison", "b");
        worker.rollback();
        expectOnly(consumer, "a");
        worker.commit();
        expectOnly(consumer, "poison");
        worker.rollback();
        expectOnly(consumer, "b");
        worker.commit();
        expectOnly(backout, "poison");
    }

    @Test
    void aListenerThatThrowsReachesBothreshWithAutoAcknowledge() throws Exception {
        Queue backout = backoutAfter(3);
        send(session, queue, "poison", "good");
        List<String> calls = new CopyOnWriteArrayList<>();
        connection.createSession().createConsumer(queue).setMessageListener(message -> {
            String text = assertDoesNotThrow(() -> message.getBody(String.class));
            calls.add(text);
            if ("poison".equals(text)) {
                throw new IllegalArgumentException(text);
            }
        });
        expectOnly(backout, "poison");
        Node.eventually(List.of("good", "poison", "poison", "poison"), () -> calls.stream().sorted().toList());
    }

    @ParameterizedTest(name = "threshold {0}")
    @ValueSource(ints = {1, 3})
    void eachThrowOfEightListenersIsOneAttempt(int threshold) throws Exception {
        MessageConsumer deadLetters = session.createConsumer(backoutAfter(threshold));
        List<Integer> counts = new CopyOnWriteArrayList<>();
        for (int listener = 0; listener < 8; listener++) {
            connection.createSession().createConsumer(queue).setMessageListener(message -> {
                counts.add(assertDoesNotThrow(() -> message.getIntProperty("JMSXDeliveryCount")));
                throw new IllegalArgumentException();
            });
        }
        send(session, queue, "poison");
        expectOnly(deadLetters, "poison");
        assertEquals(List.of(1, 2, 3).subList(0, threshold), counts);
    }

    @Test
    void theClientsOwnRedeliveryLimitDeadLettersTheMessage() throws Exception {
        Queue backout = backoutAfter(10);
        send(session, queue, "poison");
        Session worker = connect("jms.redeliveryPolicy.maxRedeliveries=1").createSession(Session.SESSION_TRANSACTED);
        MessageConsumer consumer = worker.createConsumer(queue);
        for (int attempt = 1; attempt <= 2; attempt++) {
            expect(consumer, "poison", attempt);
            worker.rollback();
        }
        send(session, queue, "good");
        expect(consumer, "good", 1);
        expectOnly(backout, "poison");
    }

    @Test
    void anApplicationRejectsAMessageAtOnce() throws Exception {
        Queue backout = backoutAfter(10);
        send(session, queue, "invalid");
        Message message = receive(connection.createSession(Session.CLIENT_ACKNOWLEDGE).createConsumer(queue));
        message.setIntProperty(JmsMessageSupport.JMS_AMQP_ACK_TYPE, JmsMessageSupport.REJECTED);
        message.acknowledge();
        expectOnly(backout, "invalid");
    }

    @ParameterizedTest(name = "mode {0}")
    @ValueSource(ints = {Session.SESSION_TRANSACTED, Session.AUTO_ACKNOWLEDGE, Session.CLIENT_ACKNOWLEDGE})
    void closingAgainAndAgainDoesNotCountForPrefetchedMessages(int mode) throws Exception {
        backoutAfter(1);
        send(session, queue, "a", "b");
        for (int round = 0; round < 4; round++) {
            try (Connection other = connect()) {
                Session worker = other.createSession(mode);
                Prefetcher.prefetch(other, worker, name);
                if (round % 2 == 0) {
                    worker.close();
                }
            }
        }
        MessageConsumer consumer = session.createConsumer(queue);
        expect(consumer, "a", 1);
        expect(consumer, "b", 1);
    }

    @Test
    void killingTheClientAgainAndAgainNeverDeadLettersPrefetchedMessages() throws Exception {
        Queue backout = backoutAfter(2);
        Queue single = define(name + ".SINGLE", "BOTHRESH(1) BOQNAME(" + backout.getQueueName() + ")");
        send(session, queue, "a", "b", "c");
        send(session, single, "alone");
        for (int round = 0; round < 5; round++) {
            startAndKill("Prefetcher", name, single.getQueueName());
        }
        awaitNoConsumers();
        expectOnly(backout);
        expectOnly(queue, "a", "b", "c");
        expectOnly(single, "alone");
    }

    @Test
    void aMessageThatKillsATransactedClientIsDeadLetteredWithoutThePrefetch() throws Exception {
        Queue backout = backoutAfter(2);
        send(session, queue, "poison", "prefetched");
        for (int round = 0; round < 2; round++) {
            startAndKill("Crasher", name);
            awaitNoConsumers();
        }
        expectOnly(backout, "poison");
        expectOnly(queue, "prefetched");
    }
}
