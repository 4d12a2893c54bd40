package io.ferrymq.bridge;

import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.HexFormat;
import java.util.List;
import java.util.stream.Stream;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * The counts of one route. They take part in its transactions, so no crash can falsify them.
 *
 * <p>Each transaction is an empty file, named by its Xid and counts. Its commit moves it from {@code prepared} to {@code committed}.
 */
final class Ledger implements XAResource {
    private static final HexFormat HEX = HexFormat.of();

    private final Path prepared;
    private final Path committed;
    private volatile Counts next;

    /** Messages that were stored at the target, and that were set aside. */
    record Counts(long moved, long setAside) {
        Counts plus(Counts other) {
            return new Counts(moved + other.moved, setAside + other.setAside);
        }
    }

    private record Branch(int getFormatId, byte[] getGlobalTransactionId, byte[] getBranchQualifier) implements Xid {}

    Ledger(Path directory) throws IOException {
        prepared = Files.createDirectories(directory.resolve("prepared"));
        committed = Files.createDirectories(directory.resolve("committed"));
    }

    /** Sets the counts of the transaction that prepares next. */
    Ledger with(Counts counts) {
        next = counts;
        return this;
    }

    Counts total() throws IOException {
        return names(committed).stream().map(name -> name.split("_")).map(parts -> new Counts(Long.parseLong(parts[3]), Long.parseLong(parts[4])))
                .reduce(new Counts(0, 0), Counts::plus);
    }

    private static List<String> names(Path directory) throws IOException {
        try (Stream<Path> files = Files.list(directory)) {
            return files.map(file -> file.getFileName().toString()).toList();
        }
    }

    private static String prefix(Xid xid) {
        return xid.getFormatId() + "_" + HEX.formatHex(xid.getGlobalTransactionId()) + "_" + HEX.formatHex(xid.getBranchQualifier()) + "_";
    }

    private static void sync(Path directory) throws IOException {
        try (FileChannel channel = FileChannel.open(directory)) {
            channel.force(true);
        }
    }

    private static XAException failed(IOException failure) {
        return (XAException) new XAException(XAException.XAER_RMFAIL).initCause(failure);
    }

    @Override
    public int prepare(Xid xid) throws XAException {
        try {
            Files.createFile(prepared.resolve(prefix(xid) + next.moved() + "_" + next.setAside()));
            sync(prepared);
            return XA_OK;
        } catch (IOException failure) {
            throw failed(failure);
        }
    }

    /** It is never a transaction's only resource, so it is always prepared. */
    @Override
    public synchronized void commit(Xid xid, boolean onePhase) throws XAException {
        try {
            for (String name : find(xid)) {
                Files.move(prepared.resolve(name), committed.resolve(name), StandardCopyOption.ATOMIC_MOVE);
            }
            sync(committed);
        } catch (IOException failure) {
            throw failed(failure);
        }
    }

    @Override
    public synchronized void rollback(Xid xid) throws XAException {
        try {
            for (String name : find(xid)) {
                Files.delete(prepared.resolve(name));
            }
        } catch (IOException failure) {
            throw failed(failure);
        }
    }

    private List<String> find(Xid xid) throws IOException {
        return names(prepared).stream().filter(name -> name.startsWith(prefix(xid))).toList();
    }

    @Override
    public Xid[] recover(int flags) throws XAException {
        try {
            return names(prepared).stream().map(name -> name.split("_"))
                    .map(parts -> new Branch(Integer.parseInt(parts[0]), HEX.parseHex(parts[1]), HEX.parseHex(parts[2]))).toArray(Xid[]::new);
        } catch (IOException failure) {
            throw failed(failure);
        }
    }

    @Override
    public void start(Xid xid, int flags) {
        // Nothing is stored before the prepare.
    }

    @Override
    public void end(Xid xid, int flags) {
        // As above.
    }

    @Override
    public void forget(Xid xid) {
        // It has no heuristic outcomes.
    }

    @Override
    public boolean isSameRM(XAResource other) {
        return equals(other);
    }

    @Override
    public int getTransactionTimeout() {
        return 0;
    }

    @Override
    public boolean setTransactionTimeout(int seconds) {
        return false;
    }
}
