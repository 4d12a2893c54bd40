package io.ferrymq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.TransactionRolledBackException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.qpid.jms.meta.JmsTransactionId;

/**
 * The XA calls of one session. A branch is that session's transaction until it is prepared, and from then on the queue manager's.
 *
 * <p>A session that joins another's branch is its guest. It works in its own transaction, merges that into the host's when it ends the
 * branch, and passes later calls for the branch to the host.
 */
final class FerryXAResource implements XAResource {
    /** The unprepared branches of this JVM, by the id of their queue manager and their Xid. */
    private static final Map<String, FerryXAResource> HOSTS = new ConcurrentHashMap<>();

    private final FerryXASession session;
    private final Branch branch;
    private final Outcomes outcomes;
    /** Its prepare has rolled it back. A rollback that follows needs no queue manager, and must not reach another branch with its Xid. */
    private volatile BranchId refused;
    private volatile int timeoutSeconds;
    /** Its entry in {@link #HOSTS}, or blank. */
    private volatile String hosted = "";
    /** Null unless the session is in another's branch. */
    private volatile Visit visit;

    private record Visit(FerryXAResource host, String unitOfWork) {}

    FerryXAResource(FerryXASession session, Branch branch, Outcomes outcomes) {
        this.session = session;
        this.branch = branch;
        this.outcomes = outcomes;
    }

    @Override
    public void start(Xid xid, int flags) throws XAException {
        session.awaitEmptyCommit();
        if (session.isClosed()) {
            throw error(XAException.XAER_RMFAIL, "the session is closed", null);
        }
        Deadline timeout = new Deadline(timeoutSeconds == 0 ? -1 : TimeUnit.SECONDS.toMillis(timeoutSeconds));
        BranchId id = BranchId.of(xid);
        FerryXAResource host = (flags == TMJOIN || flags == TMRESUME) && !branch.is(id) ? HOSTS.get(key(id)) : null;
        if (branch.start(id, host == null ? flags : TMNOFLAGS, timeout) && session.getTransactionContext().isInDoubt()) {
            // An earlier reconnect has left a transaction that cannot commit.
            session.discard();
        }
        if (id.equals(refused)) {
            refused = null;
        }
        if (host != null) {
            try {
                visit = new Visit(host, host.receive(id, this));
            } catch (XAException refusal) {
                session.discard();
                session.finishBranch();
                throw refusal;
            }
        } else if (flags == TMNOFLAGS) {
            hosted = key(id);
            HOSTS.putIfAbsent(hosted, this);
        }
    }

    private String key(BranchId id) {
        return session.queueManagerId() + " " + id;
    }

    /** No session can join its branch any more. */
    void withdraw() {
        HOSTS.remove(hosted, this);
    }

    private String receive(BranchId id, FerryXAResource guest) throws XAException {
        try {
            return session.flush(branch.host(id, guest, session.getTransactionContext().getTransactionId()));
        } catch (JMSException failure) {
            branch.release(id, guest, false);
            throw error(XAException.XA_RBCOMMFAIL, failure.getMessage(), failure);
        }
    }

    /** The resource that completes this branch. */
    private FerryXAResource hostOf(BranchId id) {
        FerryXAResource host = HOSTS.get(key(id));
        return host != null && host.branch.hasGuest(this) ? host : this;
    }

    private void leave(BranchId id, boolean isIntact) {
        Visit ended = visit;
        visit = null;
        session.finishBranch();
        if (ended != null) {
            ended.host().branch.release(id, this, isIntact);
        }
    }

    @Override
    public void end(Xid xid, int flags) throws XAException {
        BranchId id = BranchId.of(xid);
        branch.end(id, flags);
        Visit ending = visit;
        // After TMFAIL the guest keeps its work until the rollback, as a host does.
        if (ending != null && flags == TMSUCCESS) {
            JmsTransactionId work = branch.beginCommit(id);
            boolean isIntact = false;
            try {
                checkCanCommit(work);
                if (work != null) {
                    session.handOver(work, "merge " + ending.unitOfWork());
                }
                isIntact = true;
            } catch (JMSException failure) {
                session.discard();
                throw error(XAException.XA_RBROLLBACK, "cannot add the work to branch " + id + ", whose first session must be open, with the same user: " + failure.getMessage(), failure);
            } finally {
                leave(id, isIntact);
            }
        }
    }

    @Override
    public int prepare(Xid xid) throws XAException {
        BranchId id = BranchId.of(xid);
        try {
            int vote = hostOf(id).prepareOwn(id);
            if (vote == XA_OK) {
                branch.notePrepared(id);
            }
            return vote;
        } catch (XAException refusal) {
            if (refusal.errorCode == XAException.XAER_DUPID || refusal.errorCode >= XAException.XA_RBBASE) {
                refused = id;
            }
            throw refusal;
        }
    }

    private int prepareOwn(BranchId id) throws XAException {
        JmsTransactionId work = branch.beginCommit(id);
        try {
            checkCanCommit(work);
            if (work == null) {
                return XA_RDONLY;
            }
            session.handOver(work, "prepare " + id);
            return XA_OK;
        } catch (JMSException failure) {
            session.discard();
            throw refusedPrepare(id, failure);
        } finally {
            session.finishBranch();
        }
    }

    private XAException refusedPrepare(BranchId id, JMSException failure) {
        if (Reason.XID_IN_USE.equals(failure.getErrorCode())) {
            return error(XAException.XAER_DUPID, failure.getMessage(), failure);
        }
        if (!Reason.CONNECTION_BROKEN.equals(failure.getErrorCode())) {
            return error(XAException.XA_RBROLLBACK, failure.getMessage(), failure);
        }
        // It may be prepared. Settling that now frees its messages long before the transaction manager's recovery would.
        try {
            outcomes.endBranch("rollback", id);
        } catch (JMSException refusal) {
            if (!Reason.XID_UNKNOWN.equals(refusal.getErrorCode())) {
                return error(XAException.XAER_RMFAIL, refusal.getMessage(), refusal);
            }
        }
        return error(XAException.XA_RBCOMMFAIL, failure.getMessage(), failure);
    }

    @Override
    public void commit(Xid xid, boolean onePhase) throws XAException {
        BranchId id = BranchId.of(xid);
        if (onePhase) {
            hostOf(id).commitOwn(id);
        } else {
            endPrepared("commit", id);
        }
    }

    private void commitOwn(BranchId id) throws XAException {
        JmsTransactionId work = branch.beginCommit(id);
        try {
            checkCanCommit(work);
            if (work != null) {
                session.getTransactionContext().commit();
            }
        } catch (JMSException failure) {
            throw error(failure instanceof TransactionRolledBackException ? XAException.XA_RBROLLBACK : XAException.XAER_RMFAIL, failure.getMessage(), failure);
        } finally {
            session.finishBranch();
        }
    }

    /** Rolls the branch back if it cannot. */
    private void checkCanCommit(JmsTransactionId work) throws XAException {
        try {
            branch.checkCanCommit();
            if (work != null && !session.isIntact(work)) {
                throw error(XAException.XA_RBCOMMFAIL, "the connection was lost or closed during the transaction", null);
            }
        } catch (XAException refusal) {
            session.discard();
            throw refusal;
        }
    }

    @Override
    public void rollback(Xid xid) throws XAException {
        BranchId id = BranchId.of(xid);
        FerryXAResource host = hostOf(id);
        boolean isOwn = branch.beginRollback(id);
        if (isOwn) {
            List<XAResource> unfinished = branch.unfinishedGuests();
            session.discard();
            leave(id, false);
            for (XAResource guest : unfinished) {
                guest.rollback(id);
            }
        }
        if (!equals(host)) {
            host.rollback(id);
        } else if (id.equals(refused)) {
            refused = null;
        } else if (!isOwn) {
            // Its messages may return to the same consumer, which must have finished with them.
            session.awaitEmptyCommit();
            endPrepared("rollback", id);
        }
    }

    @Override
    public void forget(Xid xid) throws XAException {
        endPrepared("forget", BranchId.of(xid));
    }

    private void endPrepared(String verb, BranchId id) throws XAException {
        branch.beginSecondPhase(id);
        try {
            outcomes.endBranch(verb, id);
        } catch (JMSException failure) {
            int code = switch (String.valueOf(failure.getErrorCode())) {
                case Reason.XID_UNKNOWN -> XAException.XAER_NOTA;
                case Reason.XID_IN_USE -> XAException.XAER_PROTO;
                case Reason.HEURISTIC_COMMIT -> XAException.XA_HEURCOM;
                case Reason.HEURISTIC_BACKOUT -> XAException.XA_HEURRB;
                // With any other code a transaction manager would stop trying.
                default -> XAException.XAER_RMFAIL;
            };
            throw error(code, failure.getMessage(), failure);
        }
    }

    /** The start of a scan returns all of the user's branches. */
    @Override
    public Xid[] recover(int flags) throws XAException {
        checkFlags((flags & ~(TMSTARTRSCAN | TMENDRSCAN)) == 0, flags);
        try {
            return (flags & TMSTARTRSCAN) == 0 ? new Xid[0] : outcomes.branches().toArray(new Xid[0]);
        } catch (JMSException failure) {
            throw error(XAException.XAER_RMFAIL, failure.getMessage(), failure);
        }
    }

    /** Separate branches need no merge, and sessions that are active at the same time need them. */
    @Override
    public boolean isSameRM(XAResource other) {
        return equals(other);
    }

    @Override
    public int getTransactionTimeout() {
        return timeoutSeconds;
    }

    @Override
    public boolean setTransactionTimeout(int seconds) throws XAException {
        if (seconds < 0) {
            throw error(XAException.XAER_INVAL, "the timeout is negative", null);
        }
        timeoutSeconds = seconds;
        return true;
    }

    static void checkFlags(boolean areValid, int flags) throws XAException {
        if (!areValid) {
            throw error(XAException.XAER_INVAL, "the flags 0x" + Integer.toHexString(flags) + " are not valid for this call", null);
        }
    }

    static XAException error(int code, String text, Exception cause) {
        XAException exception = new XAException(text);
        exception.errorCode = code;
        exception.initCause(cause);
        return exception;
    }
}
