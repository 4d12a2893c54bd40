import jakarta.jms.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;

/**
 * A producer of numbers, and a consumer that copies each to LEDGER in its transaction, so that queue shows what was committed. Both
 * keep their connections. It echoes each step of its input when done.
 */
public final class Sites {
    private static final long PATIENCE_MS = 180_000;

    private final ConnectionFactory factory = new org.apache.qpid.jms.JmsConnectionFactory(System.getenv("AMQP_URL"));
    private final AtomicInteger sent = new AtomicInteger();
    private final AtomicInteger seen = new AtomicInteger();
    private volatile boolean pauses;
    private volatile int paused = -1;
    /** The numbers up to this one are accounted for. */
    private int checked;

    public static void main(String[] arguments) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.log.org.apache.qpid.jms.provider", "error");
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        Sites sites = new Sites();
        Thread.ofPlatform().start(sites::produce);
        Thread.ofPlatform().start(sites::consume);
        try (BufferedReader input = new BufferedReader(new InputStreamReader(System.in))) {
            for (String step = input.readLine(); step != null; step = input.readLine()) {
                sites.advance();
                if (!"advance".equals(step)) {
                    sites.account("forced".equals(step));
                }
                System.out.println(step);
            }
        }
        System.exit(0);
    }

    private void produce() {
        try (JMSContext context = factory.createContext()) {
            while (true) {
                if (pauses) {
                    paused = sent.get();
                } else {
                    context.createProducer().send(context.createQueue("WORK"), sent.get() + 1);
                    sent.incrementAndGet();
                }
                LockSupport.parkNanos(20_000_000);
            }
        }
    }

    private void consume() {
        try (JMSContext context = factory.createContext(JMSContext.SESSION_TRANSACTED);
            JMSConsumer work = context.createConsumer(context.createQueue("WORK"))) {
            while (true) {
                int number = work.receiveBody(Integer.class);
                try {
                    context.createProducer().send(context.createQueue("LEDGER"), number);
                    context.commit();
                } catch (TransactionRolledBackRuntimeException interrupted) {
                    System.err.println("the commit of " + number + " was interrupted");
                }
                seen.accumulateAndGet(number, Math::max);
            }
        }
    }

    private void advance() {
        int goal = sent.get() + 20;
        await("number " + goal, () -> seen.get() >= goal);
    }

    /** Each number must be in the ledger once. A forced switch may lose one run of them: the last before the loss of the site. */
    private void account(boolean wasForced) {
        pauses = true;
        await("the producer's pause", () -> paused == sent.get());
        Map<Integer, Integer> counts = new TreeMap<>();
        try (JMSContext context = factory.createContext();
            JMSConsumer ledger = context.createConsumer(context.createQueue("LEDGER"))) {
            Integer number = ledger.receiveBody(Integer.class, PATIENCE_MS);
            while (number != null) {
                counts.merge(number, 1, Integer::sum);
                number = ledger.receiveBody(Integer.class, counts.containsKey(paused) ? 2000 : PATIENCE_MS);
            }
        }
        List<Integer> lost = IntStream.rangeClosed(checked + 1, paused).filter(it -> !counts.containsKey(it)).boxed().toList();
        boolean isOneRun = lost.isEmpty() || wasForced && lost.getLast() - lost.getFirst() == lost.size() - 1;
        counts.entrySet().removeIf(it -> it.getValue() == 1 && it.getKey() > checked);
        System.err.println("of " + (paused - checked) + " messages, lost: " + lost + ", repeated: " + counts);
        if (!isOneRun || !counts.isEmpty()) {
            throw new AssertionError("not every message is accounted for");
        }
        checked = paused;
        pauses = false;
    }

    private void await(String what, BooleanSupplier isDone) {
        long deadline = System.nanoTime() + PATIENCE_MS * 1_000_000;
        while (!isDone.getAsBoolean()) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("gave up waiting for " + what);
            }
            LockSupport.parkNanos(50_000_000);
        }
    }
}
