package io.ferrymq.benchmark;

import io.ferrymq.bridge.Narayana;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import jakarta.transaction.TransactionManager;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * Prints the table of `cargo xtask bench --only java`. Arguments: the FerryMQ binary, the installation of Artemis, an empty directory,
 * the number of runs, and the divisor of their length.
 */
public final class Benchmark {
    private static final int BRANCHES = 10_000;
    private static final String BACKLOG = "BACKLOG";
    /** In runs of each row. A JVM needs long to compile its code, and Artemis is one too. */
    private static final int WARM_UP = 4;
    private static final int ARTEMIS_WARM_UP = 20;

    private final int runs;
    private final int shorter;
    private final TransactionManager transactions;

    /** Two measurements that take turns. */
    private record Row(String name, Callable<Double> subject, Callable<Double> reference) {}

    private Benchmark(int runs, int shorter, TransactionManager transactions) {
        this.runs = runs;
        this.shorter = shorter;
        this.transactions = transactions;
    }

    public static void main(String[] arguments) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly)));
        Path directory = Path.of(arguments[2]).toAbsolutePath();
        String binary = Path.of(arguments[0]).toAbsolutePath().toString();
        int status = 0;
        try (Node plain = new Node(binary, directory.resolve("plain"));
                Node inDoubt = new Node(binary, directory.resolve("in-doubt"));
                Artemis artemis = new Artemis(directory.resolve("artemis"))) {
            TransactionManager transactions = Narayana.start("benchmark", directory.resolve("narayana"), List.of());
            Benchmark benchmark = new Benchmark(Integer.parseInt(arguments[3]), Integer.parseInt(arguments[4]), transactions);
            benchmark.preparedBranches(plain, inDoubt);
            inDoubt.close();
            benchmark.withoutXa(plain);
            artemis.start(Path.of(arguments[1]).toAbsolutePath());
            benchmark.withXa(plain, artemis);
            Load.verify(plain.library());
        } catch (Exception failure) {
            failure.printStackTrace(System.err);
            status = 1;
        }
        // Narayana's threads would go on.
        System.exit(status);
    }

    private void withoutXa(Node node) throws Exception {
        List<Row> rows = new ArrayList<>();
        for (int[] load : new int[][] {{1, 0}, {8, 0}, {1, 1}, {8, 1}, {1, 100}}) {
            String name = (load[1] == 0 ? "No transactions, " : "Transactions of " + load[1] + ", ") + workers(load[0]);
            rows.add(new Row(name, rate(() -> Load.local(node.library(), load[0], load[1])), rate(() -> Load.local(node.stock(), load[0], load[1]))));
        }
        compare("Messages per second | Library | Stock Qpid JMS", rows, WARM_UP);
    }

    private void withXa(Node node, Artemis artemis) throws Exception {
        Load.fill((ConnectionFactory) artemis.client());
        List<Row> rows = new ArrayList<>();
        for (int count : List.of(1, 8)) {
            rows.add(new Row("XA, " + workers(count), rate(() -> Load.xa(node.library(), count, transactions)), rate(() -> Load.xa(artemis.client(), count, transactions))));
        }
        compare("Messages per second | Library | Artemis", rows, ARTEMIS_WARM_UP);
        Load.verify((ConnectionFactory) artemis.client());
    }

    /** The nodes get the same work, but only {@code plain} commits its branches. */
    private void preparedBranches(Node plain, Node inDoubt) throws Exception {
        int branches = BRANCHES / shorter;
        for (Node node : List.of(plain, inDoubt)) {
            node.start();
            node.define(Load.QUEUES);
            node.define(List.of(BACKLOG));
            Load.fill(node.library());
            prepare(node, branches, node.equals(plain));
        }
        compare("Milliseconds | " + branches + " branches prepared | All committed", List.of(new Row("Restart after a kill", restart(inDoubt), restart(plain))), 1);
        compare("Messages per second | " + branches + " branches prepared | All committed", List.of(
                new Row("Transactions of 1, 8 workers", rate(() -> Load.local(inDoubt.library(), 8, 1)), rate(() -> Load.local(plain.library(), 8, 1))),
                new Row("XA, 8 workers", rate(() -> Load.xa(inDoubt.library(), 8, transactions)), rate(() -> Load.xa(plain.library(), 8, transactions)))), 2 * WARM_UP);
        Load.verify(inDoubt.library());
        try (XAConnection connection = inDoubt.library().createXAConnection()) {
            int found = connection.createXASession().getXAResource().recover(XAResource.TMSTARTRSCAN).length;
            if (found != branches) {
                throw new JMSException(found + " of " + branches + " branches are left");
            }
        }
    }

    private static void prepare(Node node, int branches, boolean commits) throws JMSException, XAException {
        try (XAConnection connection = node.library().createXAConnection()) {
            XASession session = connection.createXASession();
            MessageProducer producer = session.createProducer(session.createQueue(BACKLOG));
            XAResource resource = session.getXAResource();
            for (int number = 0; number < branches; number++) {
                Xid xid = new NumberedXid(number);
                resource.start(xid, XAResource.TMNOFLAGS);
                producer.send(Load.message(session));
                resource.end(xid, XAResource.TMSUCCESS);
                resource.prepare(xid);
                if (commits) {
                    resource.commit(xid, false);
                }
            }
        }
    }

    private static Callable<Double> restart(Node node) {
        return () -> {
            node.close();
            long start = System.nanoTime();
            node.start();
            return (System.nanoTime() - start) / 1e6;
        };
    }

    private Callable<Double> rate(Callable<Load> connect) {
        return () -> {
            try (Load load = connect.call()) {
                return load.rate(TimeUnit.SECONDS.toNanos(1) / shorter);
            }
        };
    }

    /** Prints the medians, and the median and range of the ratios within a turn. */
    private void compare(String columns, List<Row> rows, int warmUp) throws Exception {
        for (int run = 0; run < warmUp; run++) {
            for (Row row : rows) {
                row.subject().call();
                row.reference().call();
            }
        }
        System.out.printf("%n| %s | Ratio (range) |%n|---|--:|--:|--:|%n", columns);
        for (Row row : rows) {
            double[] subject = new double[runs];
            double[] reference = new double[runs];
            double[] ratios = new double[runs];
            for (int run = 0; run < runs; run++) {
                // Each goes first in every second turn.
                if (run % 2 == 0) {
                    subject[run] = row.subject().call();
                    reference[run] = row.reference().call();
                } else {
                    reference[run] = row.reference().call();
                    subject[run] = row.subject().call();
                }
                ratios[run] = subject[run] / reference[run];
            }
            List.of(subject, reference, ratios).forEach(Arrays::sort);
            System.out.printf(Locale.ROOT, "| %s | %,.0f | %,.0f | %.2f (%.2f to %.2f) |%n", row.name(), subject[runs / 2], reference[runs / 2], ratios[runs / 2], ratios[0], ratios[runs - 1]);
        }
    }

    private static String workers(int count) {
        return count == 1 ? "1 worker" : count + " workers";
    }

    private record NumberedXid(int number) implements Xid {
        @Override
        public int getFormatId() {
            return 1;
        }

        @Override
        public byte[] getGlobalTransactionId() {
            return ByteBuffer.allocate(Integer.BYTES).putInt(number).array();
        }

        @Override
        public byte[] getBranchQualifier() {
            return new byte[] {1};
        }
    }
}
