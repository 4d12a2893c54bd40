package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Ccdt;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.QueueConnection;
import jakarta.jms.TopicConnection;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.meta.JmsConnectionInfo;

/**
 * Connects to a queue manager that it finds in a client channel definition table (CCDT).
 *
 * <p>The inherited properties of Qpid JMS apply, such as {@code prefetchPolicy}, {@code clientID} and {@code connectTimeout}.
 * The table replaces {@code remoteURI} and {@code sslContext}.
 */
public class FerryConnectionFactory extends JmsConnectionFactory {
    private static final long serialVersionUID = 1L;

    private String ccdt;
    private String queueManager = variable("FERRYMQ_QMGR");
    private String ca = variable("FERRYMQ_CA");
    private String cert = variable("FERRYMQ_CERT");
    private String key = variable("FERRYMQ_KEY");
    private String keyPasswordFile = variable("FERRYMQ_KEY_PASSWORD_FILE");
    private String reconnect;
    private long reconnectTimeout = TimeUnit.MINUTES.toMillis(30);
    private int heartbeatTimeout = 20_000;
    private long inDoubtTimeout = 20_000;
    /** All connections share its affinity and its last good copy. */
    private transient Ccdt table;

    /** Uses the table and the queue manager that the environment names, unless they are set. */
    @SuppressWarnings("this-escape") // No method of a subclass runs.
    public FerryConnectionFactory() {
        super.setRemoteURI(FerryConnection.TABLE.toString());
    }

    /** See {@link #setCcdt} and {@link #setQueueManager}. */
    public FerryConnectionFactory(String ccdt, String queueManager) {
        this();
        this.ccdt = ccdt;
        this.queueManager = queueManager;
    }

    /** Connects at once. The error code of an exception is a reason code, and its text names each address that was tried. */
    @Override
    public Connection createConnection(String user, String password) throws JMSException {
        FerryConnection connection = new FerryConnection(settings(false), configureConnectionInfo(user, password));
        connection.open(getExceptionListener());
        return connection;
    }

    @Override
    public QueueConnection createQueueConnection(String user, String password) throws JMSException {
        return (QueueConnection) createConnection(user, password);
    }

    @Override
    public TopicConnection createTopicConnection(String user, String password) throws JMSException {
        return (TopicConnection) createConnection(user, password);
    }

    @Override
    protected JmsConnectionInfo configureConnectionInfo(String user, String password) throws JMSException {
        JmsConnectionInfo info = super.configureConnectionInfo(user, password);
        if (info.getExtensionMap().containsKey(JmsConnectionExtensions.SSL_CONTEXT) || info.getExtensionMap().containsKey(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES)) {
            throw Reason.exception(Reason.FUNCTION_NOT_SUPPORTED, "sslContext and amqpOpenProperties would replace the table's SSLPEER and channel; set ca, cert and key instead", null);
        }
        info.setTracer(new CauseTracer(info.getTracer()));
        return info;
    }

    final synchronized Settings settings(boolean isXa) throws JMSException {
        if (table == null) {
            table = ccdt == null ? Ccdt.of(System.getenv(), ca != null) : Ccdt.at(ccdt);
        }
        String name = queueManager == null ? "" : queueManager.strip();
        return new Settings(table, name, new TlsFiles(ca, cert, key, keyPasswordFile), isXa, reconnect, reconnectTimeout, heartbeatTimeout, inDoubtTimeout);
    }

    private static String variable(String name) {
        return Optional.ofNullable(System.getenv(name)).filter(value -> !value.isEmpty()).orElse(null);
    }

    /** Refuses any URI but its own, which JNDI and serialization restore. */
    @Override
    public void setRemoteURI(String uri) {
        if (!getRemoteURI().equals(uri)) {
            throw new IllegalArgumentException("this factory takes its addresses from a table; set ccdt instead of remoteURI");
        }
    }

    public synchronized String getCcdt() {
        return ccdt;
    }

    /** A JSON or binary table: a path, or a file, http or https URL. By default MQSERVER, MQCCDTURL, or MQCHLLIB and MQCHLTAB. */
    public synchronized void setCcdt(String ccdt) {
        this.ccdt = ccdt;
        table = null;
    }

    public String getQueueManager() {
        return queueManager;
    }

    /** A name, {@code *GROUP}, or blank for the entries without one. By default FERRYMQ_QMGR. */
    public void setQueueManager(String queueManager) {
        this.queueManager = queueManager;
    }

    public String getCa() {
        return ca;
    }

    /** A PEM file with the trusted authorities. By default FERRYMQ_CA, or else the JVM's trust store. */
    public void setCa(String ca) {
        this.ca = ca;
    }

    public String getCert() {
        return cert;
    }

    /** The client's PEM certificate, or a PKCS#12 or JKS file with its key. By default FERRYMQ_CERT, or else {@code javax.net.ssl.keyStore}. */
    public void setCert(String cert) {
        this.cert = cert;
    }

    public String getKey() {
        return key;
    }

    /** The unencrypted PKCS#8 key of a PEM certificate. By default FERRYMQ_KEY. */
    public void setKey(String key) {
        this.key = key;
    }

    public String getKeyPasswordFile() {
        return keyPasswordFile;
    }

    /** A file with the password of a key store. By default FERRYMQ_KEY_PASSWORD_FILE; without one, {@code javax.net.ssl.keyStorePassword} applies. */
    public void setKeyPasswordFile(String keyPasswordFile) {
        this.keyPasswordFile = keyPasswordFile;
    }

    public String getReconnect() {
        return reconnect;
    }

    /** {@code yes}, {@code queueManager} or {@code no}. It overrides an entry's DEFRECON, unless that is DISABLED. */
    public void setReconnect(String reconnect) {
        if (reconnect != null && !List.of("yes", "queueManager", "no").contains(reconnect)) {
            throw new IllegalArgumentException("reconnect is '" + reconnect + "'; use yes, queueManager or no");
        }
        this.reconnect = reconnect;
    }

    public long getReconnectTimeout() {
        return reconnectTimeout;
    }

    /** Milliseconds after which reconnecting fails with 2556; -1 is never. By default 30 minutes. */
    public void setReconnectTimeout(long reconnectTimeout) {
        this.reconnectTimeout = reconnectTimeout;
    }

    public int getHeartbeatTimeout() {
        return heartbeatTimeout;
    }

    /** Milliseconds of silence after which a node counts as lost; 0 is never. By default 20 seconds. */
    public void setHeartbeatTimeout(int heartbeatTimeout) {
        this.heartbeatTimeout = heartbeatTimeout;
    }

    public long getInDoubtTimeout() {
        return inDoubtTimeout;
    }

    /** Milliseconds that a lost commit answer or an XA call waits for its queue manager; -1 is without limit. By default 20 seconds. */
    public void setInDoubtTimeout(long inDoubtTimeout) {
        this.inDoubtTimeout = inDoubtTimeout;
    }
}
