import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.*;
import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicReference;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsConnectionListener;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Prefetched messages when a connection breaks, and the client restores it. */
class Reconnects extends Cases {
    private final Semaphore interruptions = new Semaphore(0);
    /** Deliveries since the last interruption. */
    private final Semaphore deliveries = new Semaphore(0);
    private volatile Socket relayed;
    /** Runs once, before the node's attach of a transaction coordinator is relayed. True cuts the connection after that. */
    private final AtomicReference<Callable<Boolean>> atCoordinator = new AtomicReference<>();

    private static void inBackground(Callable<?> work) {
        Thread thread = new Thread(new FutureTask<>(work));
        thread.setDaemon(true);
        thread.start();
    }

    private Void copy(Socket from, Socket to) throws Exception {
        try (from; to) {
            byte[] buffer = new byte[16_384];
            for (int length = from.getInputStream().read(buffer); length >= 0; length = from.getInputStream().read(buffer)) {
                boolean isCoordinator = new String(buffer, 0, length, ISO_8859_1).contains("amqp:multi-txns-per-ssn");
                Callable<Boolean> fault = isCoordinator ? atCoordinator.getAndSet(null) : null;
                boolean cuts = fault != null && fault.call();
                to.getOutputStream().write(buffer, 0, length);
                if (cuts) {
                    break;
                }
            }
        }
        return null;
    }

    private static ServerSocket listen() throws IOException {
        return new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
    }

    private Connection connectThrough(ServerSocket relay, int prefetch) throws JMSException {
        return connectThrough(relay, "jms.prefetchPolicy.all=" + prefetch);
    }

    private Connection connectThrough(ServerSocket relay, String option) throws JMSException {
        URI node = URI.create(System.getenv("AMQP_URL"));
        inBackground(() -> {
            while (true) {
                Socket client = relay.accept();
                // The messages of the previous connection are back in their places.
                Node.eventually("0", () -> Node.attribute("DISPLAY QSTATUS(" + name + ") IPPROCS", "IPPROCS"));
                Socket server = new Socket(node.getHost(), node.getPort());
                relayed = client;
                inBackground(() -> copy(client, server));
                inBackground(() -> copy(server, client));
            }
        });
        String address = relay.getInetAddress().getHostAddress() + ":" + relay.getLocalPort();
        String options = "failover.amqpOpenServerListAction=IGNORE&jms.connectTimeout=" + Node.PATIENCE + "&" + option;
        return observed(new JmsConnectionFactory("failover:(amqp://" + address + ")?" + options).createConnection());
    }

    private Connection observed(Connection opened) throws JMSException {
        InvocationHandler handler = (proxy, method, arguments) -> {
            if ("onConnectionInterrupted".equals(method.getName())) {
                deliveries.drainPermits();
                interruptions.release();
            } else if ("onInboundMessage".equals(method.getName())) {
                deliveries.release();
            }
            return null;
        };
        Class<?>[] listener = {JmsConnectionListener.class};
        ((JmsConnection) opened).addConnectionListener((JmsConnectionListener) Proxy.newProxyInstance(listener[0].getClassLoader(), listener, handler));
        opened.start();
        return opened;
    }

    private static void await(Semaphore events, int count) throws InterruptedException {
        assertTrue(events.tryAcquire(count, Node.PATIENCE, TimeUnit.MILLISECONDS));
    }

    /** Breaks the connection, and waits until the next one has prefetched a message. */
    private void reconnect() throws Exception {
        relayed.close();
        await(interruptions, 1);
        await(deliveries, 1);
    }

    private static List<String> connectionIds() throws Exception {
        return Pattern.compile("CONN\\([0-9A-F]+\\)").matcher(Node.mqsc("DISPLAY CONN(*)")).results().map(MatchResult::group).toList();
    }

    /** Breaks the connection, and causes this fault while the client restores its transacted session. That session must go on. */
    private void survive(String option, Callable<Boolean> fault) throws Exception {
        try (ServerSocket relay = listen()) {
            // A client that hangs cannot be closed either.
            Connection broken = connectThrough(relay, option);
            Session worker = broken.createSession(Session.SESSION_TRANSACTED);
            MessageConsumer consumer = worker.createConsumer(queue);
            atCoordinator.set(fault);
            relayed.close();
            await(interruptions, 2);
            send(session, queue, "a");
            expect(consumer, "a", 1);
            worker.commit();
            broken.close();
        }
        expectOnly(queue);
    }

    /** As in a switch of replicas right after a failover. */
    @Test
    void aTransactedSessionSurvivesACloseDuringItsReconnect() throws Exception {
        List<String> others = connectionIds();
        survive("jms.prefetchPolicy.all=1000", () -> {
            for (String id : connectionIds()) {
                if (!others.contains(id)) {
                    Node.mqsc("STOP " + id);
                }
            }
            return false;
        });
    }

    /** The node's attach is the last frame that arrives, so only the client's own timeout can end its wait. */
    @Test
    void aRequestTimeoutEndsAReconnectWhoseNodeHasFailed() throws Exception {
        survive("jms.requestTimeout=10000", () -> true);
    }

    /** The client drops what it has prefetched since the reconnect. With a prefetch of 1 it then grants no more credit either. */
    @ParameterizedTest(name = "prefetch {0}")
    @ValueSource(ints = {1, 2, 1000})
    void aRollbackAcrossAReconnectStrandsNothing(int prefetch) throws Exception {
        send(session, queue, "a", "b", "c");
        try (ServerSocket relay = listen(); Connection broken = connectThrough(relay, prefetch)) {
            Session worker = broken.createSession(Session.SESSION_TRANSACTED);
            MessageConsumer consumer = worker.createConsumer(queue);
            receive(consumer);
            await(deliveries, Math.min(prefetch + 1, 3));
            reconnect();
            worker.rollback();
            expectOnly(consumer, "a", "b", "c");
            worker.commit();
        }
        expectOnly(queue);
    }

    /** The client releases what it has prefetched, and keeps it in its buffer too. A prefetch of 1 leaves no credit that shows this. */
    @ParameterizedTest(name = "prefetch {0}")
    @ValueSource(ints = {1, 2, 1000})
    void regressionAFailedCommitAcrossAReconnectCommitsNothingTwice(int prefetch) throws Exception {
        Queue copies = define(name + ".COPIES", "");
        send(session, queue, "a", "b", "c");
        try (ServerSocket relay = listen(); Connection broken = connectThrough(relay, prefetch)) {
            Session worker = broken.createSession(Session.SESSION_TRANSACTED);
            MessageConsumer consumer = worker.createConsumer(queue);
            MessageProducer producer = worker.createProducer(copies);
            receive(consumer);
            await(deliveries, Math.min(prefetch + 1, 3));
            reconnect();
            receive(consumer);
            await(deliveries, 1);
            assertThrows(TransactionRolledBackException.class, worker::commit);
            List<String> committed = new ArrayList<>();
            List<Exception> failures = new ArrayList<>();
            while (committed.size() < 3) {
                String text = receive(consumer).getBody(String.class);
                producer.send(worker.createTextMessage(text));
                try {
                    worker.commit();
                    committed.add(text);
                } catch (TransactionRolledBackException failure) {
                    failures.add(failure);
                    assertTrue(failures.size() < 5, failures::toString);
                }
            }
            assertEquals(List.of("a", "b", "c"), committed);
            expectOnly(consumer);
        }
        expectOnly(queue);
        expectOnly(copies, "a", "b", "c");
    }

    @ParameterizedTest(name = "prefetch {0}")
    @ValueSource(ints = {1, 1000})
    void aNewSessionThatBeginsWithARollbackGetsEachMessageOnce(int prefetch) throws Exception {
        send(session, queue, "a", "b");
        Session worker = connect("jms.prefetchPolicy.all=" + prefetch).createSession(Session.SESSION_TRANSACTED);
        MessageConsumer consumer = worker.createConsumer(queue);
        worker.rollback();
        expect(consumer, "a", 1);
        expectOnly(consumer, "b");
        worker.commit();
    }

    @Test
    void aClientThatIgnoresExpirySeesAProbeAsARedeliveryThatCannotCommit() throws Exception {
        send(session, queue, "a");
        Session worker = observed(connect("jms.localMessageExpiry=false")).createSession(Session.SESSION_TRANSACTED);
        MessageConsumer consumer = worker.createConsumer(queue);
        worker.rollback();
        // The probe follows the message only because the application does not receive.
        await(deliveries, 2);
        expect(consumer, "a", 1);
        expect(consumer, "a", 2);
        assertTrue(assertThrows(JMSException.class, worker::commit).getMessage().contains("jms.localMessageExpiry=false"));
        expectOnly(consumer, "a");
    }

    @ParameterizedTest(name = "threshold {0}")
    @ValueSource(ints = {1, 2, 3})
    void lostPrefetchesTakeOneAttemptInAllAndNeverTheLast(int threshold) throws Exception {
        Queue backout = backoutAfter(threshold);
        send(session, queue, "a");
        try (ServerSocket relay = listen(); Connection broken = connectThrough(relay, 1000)) {
            broken.createSession(Session.SESSION_TRANSACTED).createConsumer(queue);
            await(deliveries, 1);
            for (int round = 0; round < threshold; round++) {
                reconnect();
            }
        }
        Session worker = transacted();
        MessageConsumer consumer = worker.createConsumer(queue);
        for (int count = 2; count <= Math.max(threshold, 2); count++) {
            expect(consumer, "a", count);
            worker.rollback();
        }
        expectOnly(backout, "a");
    }

    @Test
    void lostConnectionsDoNotUseUpTheClientsRedeliveryLimit() throws Exception {
        backoutAfter(5);
        send(session, queue, "first", "a", "b");
        try (ServerSocket relay = listen(); Connection broken = connectThrough(relay, 1000)) {
            broken.createSession().createConsumer(queue);
            await(deliveries, 3);
            for (int round = 0; round < 3; round++) {
                reconnect();
            }
        }
        // This one may have killed a listener each time.
        try (MessageConsumer unlimited = session.createConsumer(queue)) {
            expect(unlimited, "first", 4);
        }
        MessageConsumer consumer = connect("jms.redeliveryPolicy.maxRedeliveries=1").createSession().createConsumer(queue);
        expect(consumer, "a", 2);
        expect(consumer, "b", 2);
    }
}
