package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertTrue;

import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jdbc.AtomikosDataSourceBean;
import com.atomikos.jms.AtomikosConnectionFactoryBean;
import io.ferrymq.bridge.Narayana;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import jakarta.jms.XASession;
import jakarta.transaction.TransactionManager;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.sql.ResultSet;
import java.sql.Statement;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.logging.Level;
import java.util.logging.LogManager;
import javax.sql.XADataSource;
import javax.transaction.xa.XAResource;
import org.apache.qpid.jms.JmsQueue;
import org.h2.jdbcx.JdbcDataSource;

/**
 * Takes an amount from a queue, books it in H2 and sends a receipt, all in one transaction. Arguments: the transaction manager, two queues,
 * and whether the database is enlisted first.
 *
 * <p>For an input line with a step, it works up to that step, says so, and waits for an empty line. For "settle" it works until nothing
 * is left or in doubt, and prints the rows.
 */
final class TransferService {
    static final List<String> STEPS = List.of("after prepare 1", "after prepare 2", "before commit 1", "after commit 1", "after commit 2", "after work");

    private final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    private final Thread worker = Thread.currentThread();
    private final Map<String, Integer> calls = new HashMap<>();
    private final JdbcDataSource database = new JdbcDataSource();
    private final Queue in;
    private final Queue out;
    private final boolean isDatabaseFirst;
    private TransactionManager transactions;
    /** These two enlist what they return. */
    private Callable<Session> sessions;
    private Callable<java.sql.Connection> connections;
    private String stopAt = "";

    private TransferService(String... arguments) {
        in = new JmsQueue(arguments[1]);
        out = new JmsQueue(arguments[2]);
        isDatabaseFirst = Boolean.parseBoolean(arguments[3]);
        database.setURL("jdbc:h2:./" + in + "/ledger;WRITE_DELAY=0;DB_CLOSE_DELAY=-1");
    }

    public static void main(String[] arguments) {
        // Both transaction managers report each recovery scan.
        LogManager.getLogManager().getLogger("").setLevel(Level.SEVERE);
        try {
            new TransferService(arguments).serve("narayana".equals(arguments[0]));
        } catch (Exception failure) {
            failure.printStackTrace(System.err);
        } finally {
            Runtime.getRuntime().halt(1);
        }
    }

    private void serve(boolean isNarayana) throws Exception {
        Statement sql = database.getConnection().createStatement();
        // Without a key, so that a repeated booking shows.
        sql.execute("CREATE TABLE IF NOT EXISTS booking (amount INT)");
        XAConnectionFactory queues = (XAConnectionFactory) watched(XAConnectionFactory.class, Site.factory());
        XADataSource rows = (XADataSource) watched(XADataSource.class, database);
        if (isNarayana) {
            startNarayana(queues, rows);
        } else {
            startAtomikos(queues, rows);
        }
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            stopAt = line;
            if ("settle".equals(line)) {
                List<XAResource> both = List.of(Site.factory().createXAContext().getXAResource(), database.getXAConnection().getXAResource());
                Site.await("recovery", () -> both.get(0).recover(XAResource.TMSTARTRSCAN).length + both.get(1).recover(XAResource.TMSTARTRSCAN).length == 0
                        && !transfer() && Site.mqsc("DISPLAY QLOCAL(" + in + ") CURDEPTH").contains("CURDEPTH(0)"));
                ResultSet result = sql.executeQuery("SELECT LISTAGG(amount, ', ') WITHIN GROUP (ORDER BY amount) FROM booking");
                System.out.println(result.next() ? "> [" + result.getString(1) + "]" : "> no rows");
            } else {
                Site.await(line, () -> transfer() && stopAt.isEmpty());
            }
        }
    }

    private void startNarayana(XAConnectionFactory queues, XADataSource rows) throws Exception {
        XAConnection jms = queues.createXAConnection();
        jms.start();
        XAResource queueRecovery = jms.createXASession().getXAResource();
        XAResource rowRecovery = rows.getXAConnection().getXAResource();
        transactions = Narayana.start("transfers", Path.of(in + "/log"), List.of(() -> queueRecovery, () -> rowRecovery));
        sessions = () -> {
            XASession session = jms.createXASession();
            assertTrue(transactions.getTransaction().enlistResource(session.getXAResource()));
            return session;
        };
        javax.sql.XAConnection jdbc = rows.getXAConnection();
        // H2 would roll back when its handle is closed.
        java.sql.Connection handle = jdbc.getConnection();
        Object unclosable = Proxy.newProxyInstance(worker.getContextClassLoader(), new Class<?>[] {java.sql.Connection.class},
                (proxy, method, arguments) -> "close".equals(method.getName()) ? null : method.invoke(handle, arguments));
        connections = () -> {
            assertTrue(transactions.getTransaction().enlistResource(jdbc.getXAResource()));
            return (java.sql.Connection) unclosable;
        };
    }

    private void startAtomikos(XAConnectionFactory queues, XADataSource rows) throws Exception {
        // It recovers a branch only after max_timeout.
        Map.of("log_base_dir", in + "/log", "tm_unique_name", "transfers", "max_timeout", "20000", "default_jta_timeout", "20000", "recovery_delay", "1000")
                .forEach((key, value) -> System.setProperty("com.atomikos.icatch." + key, value));
        AtomikosConnectionFactoryBean jms = new AtomikosConnectionFactoryBean();
        jms.setUniqueResourceName("queues");
        jms.setXaConnectionFactory(queues);
        jms.init();
        AtomikosDataSourceBean jdbc = new AtomikosDataSourceBean();
        jdbc.setUniqueResourceName("rows");
        jdbc.setXaDataSource(rows);
        jdbc.setMaxPoolSize(5);
        jdbc.init();
        UserTransactionManager manager = new UserTransactionManager();
        manager.init();
        transactions = manager;
        Connection connection = jms.createConnection();
        connection.start();
        sessions = () -> connection.createSession(true, Session.SESSION_TRANSACTED);
        connections = jdbc::getConnection;
    }

    /** Returns false if there was no message. */
    private boolean transfer() throws Exception {
        calls.clear();
        transactions.begin();
        try {
            if (isDatabaseFirst) {
                update("DELETE FROM booking WHERE amount < 0");
            }
            try (Session session = sessions.call(); MessageConsumer consumer = session.createConsumer(in)) {
                Message payment = consumer.receive(500);
                if (payment == null) {
                    return false;
                }
                update("INSERT INTO booking VALUES (" + Integer.parseInt(Site.text(payment)) + ")");
                reach("after work");
                session.createProducer(out).send(payment);
            }
            transactions.commit();
        } catch (JMSException | java.sql.SQLException | jakarta.transaction.RollbackException failure) {
            System.err.println("rolled back: " + failure);
        } finally {
            if (transactions.getTransaction() != null) {
                transactions.rollback();
            }
        }
        return true;
    }

    private void update(String sql) throws Exception {
        try (java.sql.Connection connection = connections.call(); Statement statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }

    private void reach(String step) throws IOException {
        if (step.equals(stopAt)) {
            System.out.println("> " + step);
            stopAt = input.readLine();
        }
    }

    /** Reports the worker's calls of this XA object, and of those that it returns. */
    private Object watched(Class<?> type, Object target) {
        Object watcher = Proxy.newProxyInstance(worker.getContextClassLoader(), new Class<?>[] {type}, (proxy, method, arguments) -> {
            if ("equals".equals(method.getName())) {
                return arguments[0] != null && arguments[0].hashCode() == target.hashCode();
            }
            String call = worker.equals(Thread.currentThread()) ? method.getName() + " " + calls.merge(method.getName(), 1, Integer::sum) : "";
            reach("before " + call);
            try {
                Object result = method.invoke(target, arguments);
                reach("after " + call);
                return method.getReturnType().getSimpleName().startsWith("XA") ? watched(method.getReturnType(), result) : result;
            } catch (InvocationTargetException thrown) {
                throw thrown.getCause();
            }
        });
        return watcher instanceof XAResource resource ? new PlainResource(resource) : watcher;
    }
}
