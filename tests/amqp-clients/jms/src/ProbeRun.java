import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** Runs a probe on a broker. */
final class ProbeRun {
    /** The consumer commits this attempt, which ends a redelivery without limit. Classic makes up to 22 with a generated limit. */
    static final int ENDLESS = 24;
    /** Less than every generated delay, with its jitter. */
    private static final long SHORTEST_DELAY = TimeUnit.MILLISECONDS.toNanos(750);
    private static final AtomicInteger RUNS = new AtomicInteger();

    private final String id = "run" + RUNS.incrementAndGet();
    private final Probe probe;
    private final Session session;
    private final Destination destination;
    private final MessageConsumer consumer;
    private final FutureTask<Outcome> outcome = new FutureTask<>(this::consume);
    private final boolean isNode;
    private volatile boolean hasGoodMessage;
    private boolean hasAskedInTime;

    /**
     * How often the bad message arrived, whether the good one passed it, and the queues that have it in the end.
     *
     * @param isLate the node's consumer was so slow that the good message had no chance to pass, so `isPassed` comes from the effective policy
     */
    record Outcome(int attempts, boolean isPassed, boolean isLate, Set<String> queues) {}

    private ProbeRun(Probe probe, Connection connection, boolean isNode) throws JMSException {
        this.isNode = isNode;
        this.probe = probe;
        session = connection.createSession(true, Session.SESSION_TRANSACTED);
        destination = probe.kind() == Probe.Kind.QUEUE ? session.createQueue(probe.name()) : session.createTopic(probe.name());
        consumer = probe.kind() == Probe.Kind.DURABLE ? session.createDurableSubscriber((Topic) destination, id) : session.createConsumer(destination);
    }

    /** Runs the probes side by side. */
    static Map<Probe, Outcome> all(Broker broker, Collection<Probe> probes) throws Exception {
        Map<Probe, Outcome> outcomes = new HashMap<>();
        Map<String, ProbeRun> runs = new HashMap<>();
        try (Connection stock = connect(broker, true); Connection passive = connect(broker, false)) {
            for (Probe probe : probes) {
                ProbeRun run = new ProbeRun(probe, probe.clientRedelivers() ? stock : passive, broker instanceof ImportedNode);
                runs.put(run.id, run);
            }
            send(stock, runs.values(), "bad", "good");
            runs.values().forEach(run -> new Thread(run.outcome).start());
            long deadline = System.currentTimeMillis() + 5 * Node.PATIENCE;
            do {
                assertTrue(System.currentTimeMillis() < deadline, broker + " still has messages to deliver");
                Thread.sleep(1000);
            } while (!runs.values().stream().allMatch(run -> run.hasGoodMessage || run.outcome.isDone()) || broker.isBusy());
            send(stock, runs.values(), "end");
            for (ProbeRun run : runs.values()) {
                outcomes.put(run.probe, run.outcome.get(5 * Node.PATIENCE, TimeUnit.MILLISECONDS));
            }
        }
        broker.findDeadLetters((id, queue) -> {
            if (runs.containsKey(id)) {
                outcomes.get(runs.get(id).probe).queues().add(queue);
            }
        });
        return outcomes;
    }

    private static Connection connect(Broker broker, boolean clientRedelivers) throws Exception {
        Connection connection = broker.factory(clientRedelivers).createConnection();
        connection.setClientID("client" + RUNS.incrementAndGet());
        connection.start();
        return connection;
    }

    private static void send(Connection connection, Collection<ProbeRun> runs, String... roles) throws JMSException {
        try (Session sender = connection.createSession(true, Session.SESSION_TRANSACTED)) {
            MessageProducer producer = sender.createProducer(null);
            for (ProbeRun run : runs) {
                producer.setDeliveryMode(run.probe.persistent() ? DeliveryMode.PERSISTENT : DeliveryMode.NON_PERSISTENT);
                for (String role : roles) {
                    Message message = sender.createMessage();
                    message.setStringProperty(Probe.ID, run.id);
                    message.setJMSType(role);
                    producer.send(run.destination, message);
                }
            }
            sender.commit();
        }
    }

    private Outcome consume() throws Exception {
        int attempts = 0;
        boolean isPassed = false;
        String role;
        Optional<Message> next = Optional.empty();
        do {
            Message message = next.isPresent() ? next.get() : consumer.receive();
            role = id.equals(message.getStringProperty(Probe.ID)) ? message.getJMSType() : "of an earlier run";
            boolean isBad = "bad".equals(role);
            attempts += isBad ? 1 : 0;
            isPassed |= isBad && hasGoodMessage;
            hasGoodMessage |= "good".equals(role);
            if (isBad && attempts < ENDLESS) {
                next = rollBack();
            } else {
                next = Optional.empty();
                session.commit();
            }
        } while (!"end".equals(role));
        consumer.close();
        if (probe.kind() == Probe.Kind.DURABLE) {
            session.unsubscribe(id);
        }
        boolean isLate = isNode && attempts > 1 && !isPassed && !hasAskedInTime;
        return new Outcome(attempts, isLate ? ImportedNode.letsOthersPass(probe) : isPassed, isLate, new TreeSet<>());
    }

    /** Returns the message that the node has ready at once. If there is none, or the bad one is back before any delay can end, the order is certain. */
    private Optional<Message> rollBack() throws JMSException {
        long start = System.nanoTime();
        session.rollback();
        if (!isNode || hasGoodMessage || hasAskedInTime) {
            return Optional.empty();
        }
        Message next = consumer.receiveNoWait();
        hasAskedInTime = next == null || "bad".equals(next.getJMSType()) && System.nanoTime() - start < SHORTEST_DELAY;
        return Optional.ofNullable(next);
    }
}
