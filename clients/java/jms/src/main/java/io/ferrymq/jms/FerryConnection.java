package io.ferrymq.jms;

import jakarta.jms.ConnectionConsumer;
import jakarta.jms.ConnectionMetaData;
import jakarta.jms.Destination;
import jakarta.jms.ExceptionListener;
import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import jakarta.jms.ServerSessionPool;
import jakarta.jms.Topic;
import java.net.URI;
import java.util.UUID;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.meta.JmsSessionInfo;
import org.apache.qpid.jms.util.MetaDataSupport;

/** A Qpid JMS connection that reconnects through the table, and whose sessions have exact commits. */
class FerryConnection extends JmsConnection {
    static final URI TABLE = URI.create(FerryProviderFactory.SCHEME + "://ccdt:0");

    private final Connector connector;
    private final Outcomes outcomes;
    private volatile boolean isInterrupted;

    FerryConnection(Settings settings, JmsConnectionInfo info) throws JMSException {
        this(settings, info, new Connector(settings, info));
    }

    private FerryConnection(Settings settings, JmsConnectionInfo info, Connector connector) throws JMSException {
        this(settings, info, connector, new Outcomes(settings, info, connector));
    }

    private FerryConnection(Settings settings, JmsConnectionInfo info, Connector connector, Outcomes outcomes) throws JMSException {
        super(info, new Failover(connector, settings.isXa()));
        this.connector = connector;
        this.outcomes = outcomes;
    }

    final void open(ExceptionListener listener) throws JMSException {
        try {
            QpidInternals.checkVersion(MetaDataSupport.PROVIDER_VERSION);
            setExceptionListener(listener);
            connector.start();
            QpidInternals.connect(this);
        } catch (JMSException | RuntimeException failure) {
            close();
            throw failure;
        }
    }

    final Connector connector() {
        return connector;
    }

    final Outcomes outcomes() {
        return outcomes;
    }

    final boolean isReconnecting() {
        return isInterrupted || isConnected() && connector.current().failure() != null;
    }

    /** Waits for a moment, unless the connection has ended or the time is up. */
    final void pauseForReconnect(Deadline deadline) throws JMSException {
        checkClosedOrFailed();
        if (!deadline.pause()) {
            throw Reason.exception(Reason.CONNECTION_BROKEN, connector.describeLoss() + ", and sendTimeout has passed or the thread was interrupted; nothing was sent", null);
        }
    }

    /** Qpid JMS also calls this after each failed attempt. */
    @Override
    public void onConnectionInterrupted(URI remote) {
        if (!connector.isStillDown()) {
            isInterrupted = true;
            super.onConnectionInterrupted(remote);
        }
    }

    @Override
    public void onConnectionRestored(URI remote) {
        isInterrupted = false;
        super.onConnectionRestored(remote);
    }

    /** Fails with 2009 during a reconnect. Health checks call this, as Spring Boot's does, and through any pool. */
    @Override
    public ConnectionMetaData getMetaData() throws JMSException {
        ConnectionMetaData data = super.getMetaData();
        if (isReconnecting()) {
            throw Reason.exception(Reason.CONNECTION_BROKEN, connector.describeLoss() + "; reconnecting", null);
        }
        return data;
    }

    /** Every kind of session calls this from its constructor, before it begins its first transaction. Some call it again. */
    @Override
    protected void addSession(JmsSessionInfo info, JmsSession session) {
        if (session.isTransacted() && !(session.getTransactionContext() instanceof ExactTransactions)) {
            session.setTransactionContext(session instanceof FerryXASession xa ? new XATransactions(xa, info.getId(), this) : new ExactTransactions(session, info.getId(), this));
        }
        super.addSession(info, session);
    }

    @Override
    public void close() throws JMSException {
        try {
            super.close();
        } finally {
            connector.close();
        }
    }

    @Override
    public ConnectionConsumer createConnectionConsumer(Destination destination, String selector, ServerSessionPool pool, int maxMessages) throws JMSException {
        if (destination instanceof Topic topic) {
            return createSharedConnectionConsumer(topic, UUID.randomUUID().toString(), selector, pool, maxMessages);
        }
        return FerryConnectionConsumer.start(this, pool, session -> session.createConsumer(destination, selector));
    }

    @Override
    public ConnectionConsumer createConnectionConsumer(Queue queue, String selector, ServerSessionPool pool, int maxMessages) throws JMSException {
        return createConnectionConsumer((Destination) queue, selector, pool, maxMessages);
    }

    @Override
    public ConnectionConsumer createConnectionConsumer(Topic topic, String selector, ServerSessionPool pool, int maxMessages) throws JMSException {
        return createConnectionConsumer((Destination) topic, selector, pool, maxMessages);
    }

    @Override
    public ConnectionConsumer createSharedConnectionConsumer(Topic topic, String name, String selector, ServerSessionPool pool, int maxMessages) throws JMSException {
        return FerryConnectionConsumer.start(this, pool, session -> session.createSharedConsumer(topic, name, selector));
    }

    /** The pool's sessions share the subscription. The client id keeps other connections out of it. */
    @Override
    public ConnectionConsumer createDurableConnectionConsumer(Topic topic, String name, String selector, ServerSessionPool pool, int maxMessages) throws JMSException {
        if (!isExplicitClientID()) {
            throw new jakarta.jms.IllegalStateException("the durable subscription " + name + " needs a client id; set one");
        }
        return createSharedDurableConnectionConsumer(topic, name, selector, pool, maxMessages);
    }

    @Override
    public ConnectionConsumer createSharedDurableConnectionConsumer(Topic topic, String name, String selector, ServerSessionPool pool, int maxMessages) throws JMSException {
        return FerryConnectionConsumer.start(this, pool, session -> session.createSharedDurableConsumer(topic, name, selector));
    }
}
