package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Ccdt;
import jakarta.jms.JMSException;
import jakarta.jms.XAConnection;
import jakarta.jms.XAJMSContext;
import jakarta.jms.XAQueueConnection;
import jakarta.jms.XAQueueConnectionFactory;
import jakarta.jms.XATopicConnection;
import jakarta.jms.XATopicConnectionFactory;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.meta.JmsConnectionInfo;

/** Connections for a JTA transaction manager. They must name one queue manager, because recovery has to find the branches there. */
public class FerryXAConnectionFactory extends FerryConnectionFactory implements XAQueueConnectionFactory, XATopicConnectionFactory {
    private static final long serialVersionUID = 1L;

    /** Whether WildFly's generic adapter has taken a connection. It then enlists only that, and not the context that it takes next. */
    private transient volatile boolean hasServedAdapter;

    /** Uses the table and the queue manager that the environment names, unless they are set. */
    public FerryXAConnectionFactory() {
        super();
    }

    /** See {@link #setCcdt} and {@link #setQueueManager}. */
    public FerryXAConnectionFactory(String ccdt, String queueManager) {
        super(ccdt, queueManager);
    }

    @Override
    public XAConnection createXAConnection(String user, String password) throws JMSException {
        JmsConnectionInfo info = configureConnectionInfo(user, password);
        if (isCalledByAdapter()) {
            hasServedAdapter = true;
        }
        FerryXAConnection connection = new FerryXAConnection(xaSettings(info), info);
        connection.open(getExceptionListener());
        return connection;
    }

    @Override
    public XAJMSContext createXAContext(String user, String password) {
        try {
            JmsConnectionInfo info = configureConnectionInfo(user, password);
            FerryXAContext.Owner connection = new FerryXAContext.Owner(xaSettings(info), info, !(hasServedAdapter && isCalledByAdapter()));
            connection.open(getExceptionListener());
            return new FerryXAContext(connection);
        } catch (JMSException failure) {
            throw JmsExceptionSupport.createRuntimeException(failure);
        }
    }

    private static boolean isCalledByAdapter() {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> "org.jboss.resource.adapter.jms.JmsManagedConnection".equals(frame.getClassName())));
    }

    private Settings xaSettings(JmsConnectionInfo info) throws JMSException {
        Settings settings = settings(info, true);
        if (Ccdt.requiredName(settings.queueManager()).isEmpty()) {
            throw Reason.exception(Reason.Q_MGR_NAME_ERROR, "XA cannot use the group '" + settings.virtualHost()
                    + "', because recovery could reach another of its queue managers; set queueManager to one name", null);
        }
        return settings;
    }

    @Override
    public XAConnection createXAConnection() throws JMSException {
        return createXAConnection(getUsername(), getPassword());
    }

    @Override
    public XAJMSContext createXAContext() {
        return createXAContext(getUsername(), getPassword());
    }

    @Override
    public XAQueueConnection createXAQueueConnection() throws JMSException {
        return (XAQueueConnection) createXAConnection();
    }

    @Override
    public XAQueueConnection createXAQueueConnection(String user, String password) throws JMSException {
        return (XAQueueConnection) createXAConnection(user, password);
    }

    @Override
    public XATopicConnection createXATopicConnection() throws JMSException {
        return (XATopicConnection) createXAConnection();
    }

    @Override
    public XATopicConnection createXATopicConnection(String user, String password) throws JMSException {
        return (XATopicConnection) createXAConnection(user, password);
    }
}
