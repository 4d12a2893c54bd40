package io.ferrymq.jms;

import jakarta.jms.ConnectionConsumer;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.ServerSession;
import jakarta.jms.ServerSessionPool;
import jakarta.jms.Session;
import java.util.HashMap;
import java.util.Map;
import org.apache.qpid.jms.JmsSession;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Feeds an application server's sessions. Each receives its own message, so that the container's transaction includes it.
 * The consumer of Qpid JMS acknowledges outside any transaction, and so loses the message in a rollback.
 */
final class FerryConnectionConsumer implements ConnectionConsumer {
    private static final Logger LOG = LoggerFactory.getLogger(FerryConnectionConsumer.class);
    /** After this it looks whether it has been closed. */
    private static final long RECEIVE_MS = 1000;

    private final FerryConnection connection;
    private final ServerSessionPool pool;
    private final Opener opener;
    private final Map<FerryXASession, MessageConsumer> consumers = new HashMap<>();
    private volatile boolean closed;

    /** Creates the consumer of one session. */
    @FunctionalInterface
    interface Opener {
        MessageConsumer open(Session session) throws JMSException;
    }

    private FerryConnectionConsumer(FerryConnection connection, ServerSessionPool pool, Opener opener) {
        this.connection = connection;
        this.pool = pool;
        this.opener = opener;
    }

    /** Opens the first consumer at once, so that a subscription exists and a wrong destination is reported. */
    static ConnectionConsumer start(FerryConnection connection, ServerSessionPool pool, Opener opener) throws JMSException {
        FerryConnectionConsumer consumer = new FerryConnectionConsumer(connection, pool, opener);
        ServerSession first = pool.getServerSession();
        try {
            consumer.prepare(first);
        } catch (JMSException refusal) {
            first.start();
            throw refusal;
        }
        Thread thread = new Thread(() -> consumer.run(first), "FerryMQ connection consumer");
        thread.setDaemon(true);
        thread.start();
        return consumer;
    }

    private FerryXASession prepare(ServerSession server) throws JMSException {
        if (!(server.getSession() instanceof FerryXASession session)) {
            throw Reason.exception(Reason.FUNCTION_NOT_SUPPORTED, "a connection consumer needs XA sessions, or a failed message would be lost; "
                    + "use FerryXAConnectionFactory, and container-managed transactions with the attribute REQUIRED", null);
        }
        if (!consumers.containsKey(session)) {
            consumers.keySet().removeIf(JmsSession::isClosed);
            session.disablePrefetch();
            consumers.put(session, opener.open(session));
        }
        return session;
    }

    private void run(ServerSession first) {
        try {
            feed(first);
            while (!closed) {
                feed(pool.getServerSession());
            }
        } catch (JMSException | RuntimeException failure) {
            if (!closed && !connection.isClosed()) {
                LOG.warn("a connection consumer has stopped", failure);
                connection.onAsyncException(failure);
            }
        } finally {
            consumers.values().forEach(FerryConnectionConsumer::closeConsumer);
        }
    }

    /** Starts the session even without a message: nothing else returns it to its pool. */
    private void feed(ServerSession server) throws JMSException {
        try {
            FerryXASession session = prepare(server);
            while (!closed && !session.load(consumers.get(session), RECEIVE_MS)) {
                if (!connection.isStarted()) {
                    new Deadline(RECEIVE_MS).pause();
                }
            }
        } finally {
            launch(server);
        }
    }

    private static void launch(ServerSession server) throws JMSException {
        try {
            server.start();
        } catch (JMSException | RuntimeException refusal) {
            if (server.getSession() instanceof FerryXASession session) {
                session.unload();
            }
            throw refusal;
        }
    }

    private static void closeConsumer(MessageConsumer consumer) {
        try {
            consumer.close();
        } catch (JMSException failure) {
            LOG.debug("a consumer has ended with its session", failure);
        }
    }

    @Override
    public ServerSessionPool getServerSessionPool() {
        return pool;
    }

    @Override
    public void close() {
        closed = true;
    }
}
