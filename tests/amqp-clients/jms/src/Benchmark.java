import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.jms.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * The JMS load of `cargo xtask compare`, which runs this file alone. One JVM serves all brokers and runs.
 *
 * <p>An input line "URL QUEUE_PREFIX PRODUCERS WITH_CONSUMERS MESSAGES_PER_COMMIT MILLISECONDS" starts a run. The answers are "connected",
 * "MESSAGES SECONDS" and "verified", or "failed: CAUSE" in place of any. After each of the first two it waits for an empty line.
 */
final class Benchmark implements AutoCloseable {
    private static final int MESSAGE_BYTES = 1024;
    private static final int DISTINCT_BODIES = 4096;
    private static final byte[] BODIES = new byte[MESSAGE_BYTES * DISTINCT_BODIES];
    private static final long PATIENCE = 30_000;

    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Connection> connections = new ArrayList<>();
    private final AtomicInteger sent = new AtomicInteger();
    private final AtomicInteger received = new AtomicInteger();
    private final ConnectionFactory factory;
    private final String queuePrefix;
    private final int producers;
    /** With consumers, each pair has a queue. Without, the producers fill one. */
    private final boolean withConsumers;
    /** Zero means no transactions. */
    private final int perCommit;
    private final long nanoseconds;
    private long start;

    private Benchmark(String... words) {
        factory = new JmsConnectionFactory(words[0]);
        queuePrefix = words[1];
        producers = Integer.parseInt(words[2]);
        withConsumers = Boolean.parseBoolean(words[3]);
        perCommit = Integer.parseInt(words[4]);
        nanoseconds = Long.parseLong(words[5]) * 1_000_000;
    }

    public static void main(String[] arguments) throws Exception {
        new Random(1).nextBytes(BODIES);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String answer = "verified";
            try (Benchmark benchmark = new Benchmark(line.split(" "))) {
                benchmark.run(input);
            } catch (Exception error) {
                answer = "failed: " + error.toString().replace('\n', ' ');
            }
            System.out.println(answer);
        }
    }

    private void run(BufferedReader input) throws Exception {
        List<Callable<Void>> clients = new ArrayList<>();
        for (int number = 0; number < producers; number++) {
            clients.add(producer(withConsumers ? number : 0));
            if (withConsumers) {
                clients.add(consumer(number, 1));
            }
        }
        System.out.println("connected");
        input.readLine();
        start = System.nanoTime();
        for (Future<Void> client : threads.invokeAll(clients)) {
            client.get();
        }
        double seconds = (System.nanoTime() - start) / 1e9;
        System.out.println(sent + " " + seconds);
        input.readLine();
        if (!withConsumers) {
            consumer(0, producers).call();
        }
        if (sent.get() != received.get()) {
            throw new JMSException(sent + " messages were sent, but " + received + " arrived");
        }
    }

    private Session session() throws JMSException {
        Connection connection = factory.createConnection();
        connections.add(connection);
        connection.start();
        return connection.createSession(perCommit > 0 ? Session.SESSION_TRANSACTED : Session.AUTO_ACKNOWLEDGE);
    }

    /** Sends whole transactions until the time is over. Only its last message has a JMSType. */
    private Callable<Void> producer(int queue) throws JMSException {
        Session session = session();
        MessageProducer producer = session.createProducer(session.createQueue(queuePrefix + queue));
        return () -> {
            boolean isLast = false;
            for (int count = 1; !isLast; count++) {
                BytesMessage message = session.createBytesMessage();
                message.writeBytes(BODIES, sent.getAndIncrement() % DISTINCT_BODIES * MESSAGE_BYTES, MESSAGE_BYTES);
                isLast = count % Math.max(perCommit, 1) == 0 && System.nanoTime() - start > nanoseconds;
                message.setJMSType(isLast ? "last" : null);
                producer.send(message);
                commitIfDue(session, count);
            }
            return null;
        };
    }

    /** Receives until the last message of each of the queue's producers. */
    private Callable<Void> consumer(int queue, int senders) throws JMSException {
        Session session = session();
        MessageConsumer consumer = session.createConsumer(session.createQueue(queuePrefix + queue));
        return () -> {
            int finished = 0;
            for (int count = 1; finished < senders; count++) {
                Message message = consumer.receive(PATIENCE);
                if (message == null) {
                    throw new JMSException("no message arrived after " + received + " of " + sent);
                }
                received.incrementAndGet();
                finished += message.getJMSType() == null ? 0 : 1;
                commitIfDue(session, count);
            }
            return null;
        };
    }

    private void commitIfDue(Session session, int count) throws JMSException {
        if (perCommit > 0 && count % perCommit == 0) {
            session.commit();
        }
    }

    @Override
    public void close() throws JMSException {
        threads.shutdown();
        for (Connection connection : connections) {
            connection.close();
        }
    }
}
