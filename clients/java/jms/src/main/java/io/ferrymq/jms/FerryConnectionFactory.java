package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Ccdt;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.QueueConnection;
import jakarta.jms.TopicConnection;
import java.net.URI;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.BiFunction;
import javax.net.ssl.SSLContext;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.meta.JmsConnectionInfo;

/**
 * Connects to a queue manager that it finds in a client channel definition table (CCDT), or in a list of addresses.
 *
 * <p>The inherited properties of Qpid JMS apply, such as {@code prefetchPolicy}, {@code clientID} and {@code connectTimeout}.
 * The table replaces {@code remoteURI}. An {@code sslContext} replaces {@code ca}, {@code cert} and {@code key}.
 */
public class FerryConnectionFactory extends JmsConnectionFactory {
    private static final long serialVersionUID = 1L;

    private String ccdt;
    private transient Ccdt.Source ccdtSource;
    private String connName;
    private String channel;
    private String queueManager = variable("FERRYMQ_QMGR");
    private String ca = variable("FERRYMQ_CA");
    private String cert = variable("FERRYMQ_CERT");
    private String key = variable("FERRYMQ_KEY");
    private String keyPasswordFile = variable("FERRYMQ_KEY_PASSWORD_FILE");
    private String keyAlias;
    private String token;
    private String tokenFile = variable("FERRYMQ_TOKEN_FILE");
    private String applicationName;
    private String reconnect;
    private long reconnectTimeout = TimeUnit.MINUTES.toMillis(30);
    private int heartbeatTimeout = 20_000;
    private long inDoubtTimeout = 20_000;
    /** All connections share its affinity and its last good copy. */
    private transient Ccdt table;
    private transient CompletableFuture<Void> stopped;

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
        JmsConnectionInfo info = configureConnectionInfo(user, password);
        FerryConnection connection = new FerryConnection(settings(info, false), info);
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
        if (info.getExtensionMap().containsKey(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES)) {
            throw Reason.exception(Reason.FUNCTION_NOT_SUPPORTED, "amqpOpenProperties would replace the channel and the application's name; set channel or applicationName instead", null);
        }
        info.setTracer(new CauseTracer(info.getTracer()));
        return info;
    }

    final synchronized Settings settings(JmsConnectionInfo info, boolean isXa) throws JMSException {
        BiFunction<Connection, URI, Object> context = info.getExtensionMap().get(JmsConnectionExtensions.SSL_CONTEXT);
        if (context != null && keyAlias != null) {
            throw Reason.exception(Reason.KEY_REPOSITORY_ERROR, "keyAlias cannot choose among the keys of an sslContext or SSL bundle; choose the key there", null);
        }
        if (table == null) {
            table = newTable(ca != null || context != null);
        }
        TlsFiles tls = new TlsFiles(ca, cert, key, keyPasswordFile, keyAlias, context == null ? null : () -> (SSLContext) context.apply(info.getConnection(), FerryConnection.TABLE));
        return new Settings(table, queueManager == null ? "" : queueManager.strip(), tls, SignIn.of(info, token, tokenFile), applicationName == null ? mainClass() : applicationName,
                isXa, reconnect, reconnectTimeout, heartbeatTimeout, inDoubtTimeout, stopped());
    }

    private Ccdt newTable(boolean hasTls) throws JMSException {
        if (connName == null ? channel != null : ccdt != null || ccdtSource != null) {
            throw Reason.exception(Reason.CLIENT_CONN_ERROR, "a CCDT names its own addresses and channels; set either ccdt, or connName and channel", null);
        }
        if (connName != null) {
            return Ccdt.of(channel, connName, hasTls || cert != null);
        }
        if (ccdtSource != null) {
            return Ccdt.at(ccdtSource);
        }
        return ccdt == null ? Ccdt.of(System.getenv(), hasTls) : Ccdt.at(ccdt);
    }

    /** Without its package, because APPLTAG has 28 characters. For {@code java -jar}, the name of the file. */
    private static String mainClass() {
        return System.getProperty("sun.java.command", "java").replaceFirst("^\\S*SourceLauncher ", "").split(" ")[0]
                .replaceFirst("^.*[/\\\\](.)", "$1").replaceFirst("^(.+)\\.(?:jar|war|java)$|^.*\\.", "$1");
    }

    private synchronized CompletableFuture<Void> stopped() {
        if (stopped == null) {
            stopped = new CompletableFuture<>();
        }
        return stopped;
    }

    /** For an application that is stopping. From now on a lost connection of this factory fails at once with 2009, as do the calls that wait for it. */
    public void stopReconnecting() {
        stopped().complete(null);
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
        loadCcdtFrom(null);
    }

    /** Reads the table from a place that has no path or URL, such as the class path. It replaces {@code ccdt}. */
    public synchronized void loadCcdtFrom(Ccdt.Source source) {
        ccdtSource = source;
        table = null;
    }

    public synchronized String getConnName() {
        return connName;
    }

    /** Addresses in place of a table, as {@code host(port),host(port)}. They need a {@code channel}. */
    public synchronized void setConnName(String connName) {
        this.connName = connName;
        table = null;
    }

    public synchronized String getChannel() {
        return channel;
    }

    /** The server-connection channel of {@code connName}. */
    public synchronized void setChannel(String channel) {
        this.channel = channel;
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

    public String getKeyAlias() {
        return keyAlias;
    }

    /** The entry of a key store to sign in with. By default the table's certificateLabel, if the store has several keys. */
    public void setKeyAlias(String keyAlias) {
        this.keyAlias = keyAlias;
    }

    /** IBM MQ's name for {@code username}. */
    public void setUser(String user) {
        setUsername(user);
    }

    public String getToken() {
        return token;
    }

    /** A JSON Web Token to sign in with if there is no password. It overrides {@code tokenFile}. */
    public void setToken(String token) {
        this.token = token;
    }

    public String getTokenFile() {
        return tokenFile;
    }

    /** A file with such a token, which is read again for each connect and reconnect. By default FERRYMQ_TOKEN_FILE. */
    public void setTokenFile(String tokenFile) {
        this.tokenFile = tokenFile;
    }

    public String getApplicationName() {
        return applicationName;
    }

    /** APPLTAG: the name that operators see, of up to 28 bytes. By default the main class. */
    public void setApplicationName(String applicationName) {
        this.applicationName = applicationName;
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
