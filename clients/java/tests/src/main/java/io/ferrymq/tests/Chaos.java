package io.ferrymq.tests;

import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.qpid.jms.JmsQueue;

/**
 * The library's applications in the chaos suite; see tests/src/chaos/jms.rs. Arguments: a queue, a seed, and QMGR=FLOW for each queue manager.
 *
 * <p>Every send, commit and XA call is tried once, and must end with a known outcome. So each lost or repeated message is a violation.
 */
final class Chaos {
    private static final int PAUSE_MAX = 500;
    private static final int WAIT = 500;
    private static final String DISK_FULL = "2192";

    private static volatile boolean producing = true;
    private static volatile boolean consuming = true;

    private final Queue queue;
    private final Random random;
    private final String flow;
    private final XAConnection connection;

    /** One way to do work that takes effect whole or not at all. */
    private interface Unit {
        Session session();

        void begin() throws XAException;

        /** Returns whether the work took effect. */
        boolean finish(boolean commits) throws JMSException, XAException;
    }

    private Chaos(String queue, long seed, String assignment) throws JMSException {
        this.queue = new JmsQueue(queue);
        random = new Random(seed + assignment.hashCode());
        flow = assignment.split("=")[1];
        FerryXAConnectionFactory factory = new FerryXAConnectionFactory();
        factory.setQueueManager(assignment.split("=")[0]);
        // Some faults last longer than the default.
        factory.setInDoubtTimeout(-1);
        factory.setConnectTimeout(120_000);
        factory.setHeartbeatTimeout(6000);
        connection = factory.createXAConnection();
        connection.start();
    }

    public static void main(String[] arguments) throws Exception {
        ExecutorService threads = Executors.newCachedThreadPool();
        List<Connection> connections = new ArrayList<>();
        List<Future<?>> producers = new ArrayList<>();
        List<Future<?>> consumers = new ArrayList<>();
        for (String assignment : List.of(arguments).subList(2, arguments.length)) {
            Chaos chaos = orExit(() -> new Chaos(arguments[0], Long.parseLong(arguments[1]), assignment));
            connections.add(chaos.connection);
            producers.add(threads.submit(() -> orExit(chaos::produce)));
            for (Unit unit : orExit(chaos::transactions)) {
                consumers.add(threads.submit(() -> orExit(() -> chaos.consume(unit))));
            }
        }
        System.in.read();
        producing = false;
        for (Future<?> producer : producers) {
            producer.get();
        }
        System.out.println("{\"event\":\"producer stopped\"}");
        System.in.readAllBytes();
        consuming = false;
        for (Future<?> consumer : consumers) {
            consumer.get();
        }
        for (Connection connection : connections) {
            connection.close();
        }
        threads.shutdown();
    }

    private static <T> T orExit(Callable<T> application) {
        try {
            return application.call();
        } catch (Exception unexpected) {
            unexpected.printStackTrace(System.err);
            System.exit(1);
            throw new IllegalStateException(unexpected);
        }
    }

    private List<Unit> transactions() throws JMSException {
        return List.of(new Local(connection.createSession(Session.SESSION_TRANSACTED)), new TwoPhase(connection.createXASession()));
    }

    /** Sends single messages, and local and XA transactions of three. */
    private Void produce() throws JMSException, XAException, InterruptedException {
        List<Unit> units = new ArrayList<>(transactions());
        units.add(new Single(connection.createSession(Session.AUTO_ACKNOWLEDGE)));
        List<MessageProducer> producers = new ArrayList<>();
        for (Unit unit : units) {
            producers.add(unit.session().createProducer(queue));
        }
        long number = 0;
        while (producing) {
            int choice = random.nextInt(units.size());
            Unit unit = units.get(choice);
            List<String> bodies = new ArrayList<>();
            while (bodies.size() < (unit instanceof Single ? 1 : 3)) {
                number++;
                bodies.add(flow + " " + number + " 0\n");
            }
            unit.begin();
            boolean isSent = send(unit.session(), producers.get(choice), bodies);
            boolean done = unit.finish(isSent && (unit instanceof Single || commits()));
            bodies.forEach(body -> report("put", body, done));
            Thread.sleep(random.nextInt(PAUSE_MAX));
        }
        return null;
    }

    private static boolean send(Session session, MessageProducer producer, List<String> bodies) throws JMSException {
        try {
            for (String body : bodies) {
                producer.send(session.createTextMessage(body));
            }
            return true;
        } catch (JMSException refusal) {
            if (!String.valueOf(refusal.getMessage()).startsWith(DISK_FULL)) {
                throw refusal;
            }
            return false;
        }
    }

    private Void consume(Unit unit) throws JMSException, XAException {
        MessageConsumer consumer = unit.session().createConsumer(queue);
        while (consuming) {
            unit.begin();
            Message message = consumer.receive(WAIT);
            boolean done = unit.finish(commits());
            if (message != null) {
                report("got", message.getBody(String.class), done);
            }
        }
        return null;
    }

    private boolean commits() {
        return random.nextInt(7) > 0;
    }

    private static void report(String event, String body, boolean done) {
        System.out.println("{\"event\":\"%s\",\"data\":\"%s\",\"done\":%s}".formatted(event, body.replace("\n", "\\n"), done));
    }

    private record Single(Session session) implements Unit {
        @Override
        public void begin() {
            // The send is the whole unit.
        }

        @Override
        public boolean finish(boolean isSent) {
            return isSent;
        }
    }

    private record Local(Session session) implements Unit {
        @Override
        public void begin() {
            // The session always has a transaction.
        }

        @Override
        public boolean finish(boolean commits) throws JMSException {
            try {
                if (commits) {
                    session.commit();
                } else {
                    session.rollback();
                }
                return commits;
            } catch (TransactionRolledBackException rolledBack) {
                return false;
            }
        }
    }

    /** It prepares before a rollback too, so that faults meet prepared branches of both fates. */
    private static final class TwoPhase implements Unit {
        private final XASession session;
        private Xid xid;

        TwoPhase(XASession session) {
            this.session = session;
        }

        @Override
        public Session session() {
            return session;
        }

        @Override
        public void begin() throws XAException {
            xid = new TestXid(UUID.randomUUID().toString());
            session.getXAResource().start(xid, XAResource.TMNOFLAGS);
        }

        @Override
        public boolean finish(boolean commits) throws XAException {
            XAResource resource = session.getXAResource();
            resource.end(xid, XAResource.TMSUCCESS);
            try {
                if (resource.prepare(xid) == XAResource.XA_RDONLY) {
                    return commits;
                }
            } catch (XAException refusal) {
                if (refusal.errorCode < XAException.XA_RBBASE || refusal.errorCode > XAException.XA_RBEND) {
                    throw refusal;
                }
                return false;
            }
            if (commits) {
                resource.commit(xid, false);
            } else {
                resource.rollback(xid);
            }
            return commits;
        }
    }
}
