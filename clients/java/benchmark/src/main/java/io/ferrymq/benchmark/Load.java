package io.ferrymq.benchmark;

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import jakarta.jms.XASession;
import jakarta.transaction.TransactionManager;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.IntStream;

/** Workers that each receive from their own queue and send a new message to it, over their own connection. */
final class Load implements AutoCloseable {
    static final List<String> QUEUES = IntStream.range(0, 8).mapToObj(number -> "WORK" + number).toList();

    /** The depth of each queue. */
    private static final int CIRCULATING = 200;
    private static final int MESSAGE_BYTES = 1024;
    private static final long PATIENCE = 30_000;

    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Connection> connections = new ArrayList<>();
    /** Each does one unit of work, and returns its number of messages. */
    private final List<Callable<Integer>> workers = new ArrayList<>();

    private Load() {}

    static Message message(Session session) throws JMSException {
        byte[] body = new byte[MESSAGE_BYTES];
        ThreadLocalRandom.current().nextBytes(body);
        BytesMessage message = session.createBytesMessage();
        message.writeBytes(body);
        return message;
    }

    static void fill(ConnectionFactory factory) throws JMSException {
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            for (String queue : QUEUES) {
                MessageProducer producer = session.createProducer(session.createQueue(queue));
                for (int count = 0; count < CIRCULATING; count++) {
                    producer.send(message(session));
                }
                session.commit();
            }
        }
    }

    /** Empties the queues, and fails unless the work has kept their depths. */
    static void verify(ConnectionFactory factory) throws JMSException {
        try (Connection connection = factory.createConnection()) {
            connection.start();
            Session session = connection.createSession(Session.AUTO_ACKNOWLEDGE);
            for (String queue : QUEUES) {
                MessageConsumer consumer = session.createConsumer(session.createQueue(queue));
                int count = 0;
                while (consumer.receive(count < CIRCULATING ? PATIENCE : 100) != null) {
                    count++;
                }
                if (count != CIRCULATING) {
                    throw new JMSException(queue + " has " + count + " messages instead of " + CIRCULATING);
                }
            }
        }
    }

    /** With 0 messages per commit, they use no transactions. */
    static Load local(ConnectionFactory factory, int workers, int perCommit) throws JMSException {
        Load load = new Load();
        for (String queue : QUEUES.subList(0, workers)) {
            Session session = load.open(factory.createConnection()).createSession(perCommit > 0 ? Session.SESSION_TRANSACTED : Session.AUTO_ACKNOWLEDGE);
            Callable<Integer> exchange = exchange(session, queue, Math.max(perCommit, 1));
            load.workers.add(() -> {
                int messages = exchange.call();
                if (perCommit > 0) {
                    session.commit();
                }
                return messages;
            });
        }
        return load;
    }

    /** A second resource makes every commit take two phases. */
    static Load xa(XAConnectionFactory factory, int workers, TransactionManager transactions) throws JMSException {
        Load load = new Load();
        for (String queue : QUEUES.subList(0, workers)) {
            XAConnection connection = load.open(factory.createXAConnection());
            XASession session = connection.createXASession();
            Callable<Integer> exchange = exchange(session, queue, 1);
            load.workers.add(() -> {
                transactions.begin();
                if (!transactions.getTransaction().enlistResource(session.getXAResource()) || !transactions.getTransaction().enlistResource(new IdleResource())) {
                    throw new JMSException("a resource was not enlisted");
                }
                int messages = exchange.call();
                transactions.commit();
                return messages;
            });
        }
        return load;
    }

    private <T extends Connection> T open(T connection) throws JMSException {
        connections.add(connection);
        connection.start();
        return connection;
    }

    private static Callable<Integer> exchange(Session session, String name, int messages) throws JMSException {
        Queue queue = session.createQueue(name);
        MessageConsumer consumer = session.createConsumer(queue);
        MessageProducer producer = session.createProducer(queue);
        return () -> {
            for (int count = 0; count < messages; count++) {
                if (consumer.receive(PATIENCE) == null) {
                    throw new JMSException("no message arrived from " + name);
                }
                producer.send(message(session));
            }
            return messages;
        };
    }

    /** Messages per second. */
    double rate(long nanoseconds) throws Exception {
        long start = System.nanoTime();
        List<Callable<Integer>> loops = workers.stream().<Callable<Integer>>map(worker -> () -> {
            int messages = 0;
            while (System.nanoTime() - start < nanoseconds) {
                messages += worker.call();
            }
            return messages;
        }).toList();
        int messages = 0;
        for (Future<Integer> loop : threads.invokeAll(loops)) {
            messages += loop.get();
        }
        return messages * 1e9 / (System.nanoTime() - start);
    }

    @Override
    public void close() throws JMSException {
        threads.shutdown();
        for (Connection connection : connections) {
            connection.close();
        }
    }
}
