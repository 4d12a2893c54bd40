import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.*;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.Test;

/** Deletes member QM2 of a uniform cluster, behind the exported URL of the group. */
class HandOver {
    @Test
    void listenersThatAlsoSendGetEachMessageOnce() throws Exception {
        try (Echo plain = new Echo("plain", DeliveryMode.PERSISTENT, "jms.forceAsyncSend=false");
                Echo fast = new Echo("fast", DeliveryMode.NON_PERSISTENT, "jms.forceAsyncSend=false");
                Echo forced = new Echo("forced", DeliveryMode.PERSISTENT, "jms.forceAsyncSend=true");
                Echo busy = new Echo("busy", DeliveryMode.PERSISTENT, "jms.prefetchPolicy.all=20");
                Workers workers = new Workers();
                Watchers watchers = new Watchers()) {
            List<Echo> clients = List.of(plain, fast, forced, busy);
            for (Echo client : clients) {
                client.advance();
            }
            busy.isBusy = true;
            Session asker = plain.connection.createSession();
            Queue replies = asker.createTemporaryQueue();
            asker.createProducer(replies).send(asker.createTextMessage("unread"));
            FutureTask<String> handOver = new FutureTask<>(() -> Node.ferrymq("qmgr", "delete", "QM2", "--hand-over", "--timeout", "2m"));
            new Thread(handOver).start();
            // The hand-over would have ended the temporary queue by then, if it did not wait for it.
            workers.advance(20);
            assertEquals("unread", asker.createConsumer(replies).receive(Node.PATIENCE).getBody(String.class));
            handOver.get();
            busy.isBusy = false;
            for (Echo client : clients) {
                client.advance();
                client.stop();
            }
            assertAll(plain::check, fast::check, forced::check, busy::check, workers::check, watchers::check);
        }
    }

    private static Connection throughSecondNode() throws JMSException {
        String url = System.getenv("AMQP_URL").replaceFirst("[(](.*?),([^,)]*)", "($2,$1");
        return new JmsConnectionFactory(url.replace("randomize=true", "randomize=false")).createConnection();
    }

    /** Non-durable subscribers on QM2 that hold a message at almost any time. Two of them share a subscription. */
    private static final class Watchers implements AutoCloseable {
        private final List<Connection> connections = new ArrayList<>();
        private final Map<String, Integer> deliveries = new ConcurrentHashMap<>();
        private final AtomicInteger sent = new AtomicInteger();
        private final FutureTask<Void> publisher;

        Watchers() throws JMSException {
            try (Connection member = new JmsConnectionFactory(System.getenv("AMQP_URL").replace("*UNIFORM", "QM2")).createConnection()) {
                Session claiming = member.createSession();
                Topic topic = claiming.createTopic("watched");
                claiming.createSharedConsumer(topic, "shared");
                for (String name : List.of("shared", "shared", "own")) {
                    Session session = open();
                    MessageConsumer consumer = "own".equals(name) ? session.createConsumer(topic) : session.createSharedConsumer(topic, name);
                    consumer.setMessageListener(message -> hold(name, message));
                }
            }
            Session session = open();
            MessageProducer producer = session.createProducer(session.createTopic("watched"));
            publisher = new FutureTask<>(() -> {
                while (true) {
                    producer.send(session.createTextMessage(String.valueOf(sent.incrementAndGet())));
                    Thread.sleep(100);
                }
            });
            new Thread(publisher).start();
        }

        private Session open() throws JMSException {
            Connection connection = throughSecondNode();
            connections.add(connection);
            connection.start();
            return connection.createSession();
        }

        private void hold(String name, Message message) {
            try {
                int number = Integer.parseInt(message.getBody(String.class));
                deliveries.merge(name + number, 1, Integer::sum);
                for (int wait = 0; wait < 30 && sent.get() < number + 2; wait++) {
                    LockSupport.parkNanos(10_000_000);
                }
            } catch (JMSException error) {
                deliveries.put(error.toString(), 0);
            }
        }

        void check() throws Exception {
            int before = sent.get();
            for (String name : List.of("shared", "own")) {
                Node.eventually(true, () -> IntStream.range(before, sent.get()).anyMatch(number -> deliveries.containsKey(name + number)));
            }
            assertEquals(List.of(), deliveries.entrySet().stream().filter(entry -> entry.getValue() != 1).toList());
        }

        @Override
        public void close() throws JMSException {
            publisher.cancel(true);
            for (Connection connection : connections) {
                connection.close();
            }
        }
    }

    /** Listeners that keep several plain queues on QM2 from ever being empty: each sends its next number before it acknowledges. */
    private static final class Workers implements AutoCloseable {
        private final Connection connection;
        private final List<AtomicInteger> counts = new ArrayList<>();
        private final Set<String> errors = ConcurrentHashMap.newKeySet();

        Workers() throws Exception {
            connection = throughSecondNode();
            for (int index = 0; index < 7; index++) {
                Node.ferrymq("mqsc", "QM2", "-e", "DEFINE QLOCAL(BUSY." + index + ")");
                Session session = connection.createSession();
                Queue queue = session.createQueue("BUSY." + index);
                MessageProducer producer = session.createProducer(queue);
                AtomicInteger count = new AtomicInteger();
                counts.add(count);
                producer.send(session.createTextMessage("0"));
                session.createConsumer(queue).setMessageListener(message -> {
                    try {
                        if (Integer.parseInt(message.getBody(String.class)) != count.get()) {
                            errors.add(queue + " repeated a message");
                        }
                        LockSupport.parkNanos(300_000_000);
                        producer.send(session.createTextMessage(String.valueOf(count.incrementAndGet())));
                    } catch (JMSException error) {
                        errors.add(error.toString());
                    }
                });
            }
            connection.start();
        }

        void advance(int messages) throws Exception {
            List<Integer> before = counts.stream().map(AtomicInteger::get).toList();
            Node.eventually(true, () -> IntStream.range(0, counts.size()).allMatch(at -> counts.get(at).get() >= before.get(at) + messages));
        }

        void check() throws Exception {
            advance(2);
            assertEquals(Set.of(), errors);
        }

        @Override
        public void close() throws JMSException {
            connection.close();
        }
    }

    /** Publishes numbers to its own durable subscription, whose home is QM2, and acknowledges them automatically. */
    private static final class Echo implements AutoCloseable {
        private final String id;
        private final Connection connection;
        private final AtomicInteger sent = new AtomicInteger();
        private final Map<Integer, Integer> deliveries = new ConcurrentHashMap<>();
        private final Set<String> errors = ConcurrentHashMap.newKeySet();
        private final FutureTask<Void> publisher;
        private volatile boolean isStopped;
        /** Its listener falls behind, and needs a synchronous send for each message. */
        private volatile boolean isBusy;

        Echo(String id, int deliveryMode, String option) throws JMSException {
            this.id = id;
            String member = System.getenv("AMQP_URL").replace("*UNIFORM", "QM2") + "&jms.clientID=" + id;
            try (Connection first = new JmsConnectionFactory(member).createConnection()) {
                subscribe(first.createSession());
            }
            connection = Node.connect("jms.clientID=" + id, option);
            connection.setExceptionListener(error -> errors.add(error.toString()));
            Session session = connection.createSession();
            MessageProducer receipts = session.createProducer(session.createTopic(id));
            subscribe(session).setMessageListener(message -> count(message, receipts));
            publisher = new FutureTask<>(() -> publish(deliveryMode));
            new Thread(publisher).start();
        }

        private MessageConsumer subscribe(Session session) throws JMSException {
            return session.createDurableConsumer(session.createTopic(id), "echo", "JMSType IS NULL", false);
        }

        private void count(Message message, MessageProducer receipts) {
            try {
                deliveries.merge(Integer.valueOf(message.getBody(String.class)), 1, Integer::sum);
                if (isBusy) {
                    LockSupport.parkNanos(50_000_000);
                    message.setJMSType("receipt");
                    receipts.send(message);
                }
            } catch (JMSException error) {
                errors.add(error.toString());
            }
        }

        private Void publish(int deliveryMode) throws JMSException {
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(session.createTopic(id));
            producer.setDeliveryMode(deliveryMode);
            while (!isStopped) {
                producer.send(session.createTextMessage(String.valueOf(sent.getAndIncrement())));
                // A backlog slows it down, so that it cannot overload a slow machine.
                LockSupport.parkNanos(2_000_000 + 200_000L * (sent.get() - deliveries.size()));
            }
            return null;
        }

        /** Waits for a message that has not been sent yet. */
        void advance() throws Exception {
            int next = sent.get();
            Node.eventually(true, () -> publisher.isDone() || deliveries.containsKey(next));
        }

        void stop() throws Exception {
            isStopped = true;
            publisher.get();
        }

        void check() throws Exception {
            Node.eventually(true, () -> deliveries.size() == sent.get() || !errors.isEmpty());
            List<String> wrong = IntStream.range(0, sent.get())
                    .filter(number -> deliveries.getOrDefault(number, 0) != 1)
                    .mapToObj(number -> number + " came " + deliveries.getOrDefault(number, 0) + " times")
                    .toList();
            assertEquals(List.of(List.of(), Set.of()), List.of(wrong, errors), id);
        }

        @Override
        public void close() throws JMSException {
            isStopped = true;
            connection.close();
        }
    }
}
