package io.ferrymq.jms;

import jakarta.jms.JMSException;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.apache.qpid.jms.meta.JmsTransactionId;

/** The XA state of a session, which has one unprepared branch at a time. A transaction manager may call from any thread. */
final class Branch {
    private enum State { NONE, ACTIVE, SUSPENDED, IDLE, COMPLETING }

    private State state = State.NONE;
    private BranchId xid;
    private Deadline timeout = new Deadline(-1);
    private boolean hasFailed;
    /** The transaction of Qpid JMS that has the first work; null without work. A reconnect replaces that transaction. */
    private JmsTransactionId work;
    /** The last one that the session has prepared, until it ends it. */
    private BranchId prepared;
    private boolean closesSession;

    /** Returns whether this begins a branch that has no work yet. */
    synchronized boolean start(BranchId id, int flags, Deadline deadline) throws XAException {
        if (flags == XAResource.TMJOIN || flags == XAResource.TMRESUME) {
            // Transaction managers differ in which flag they pair with which end.
            require(id, State.IDLE, State.SUSPENDED);
            checkCanCommit();
            state = State.ACTIVE;
            return false;
        }
        FerryXAResource.checkFlags(flags == XAResource.TMNOFLAGS, flags);
        if (id.equals(xid) || id.equals(prepared)) {
            throw FerryXAResource.error(XAException.XAER_DUPID, "branch " + id + " exists already", null);
        }
        if (state != State.NONE) {
            throw FerryXAResource.error(XAException.XAER_PROTO, "the session still has branch " + xid + "; complete that, or use another session", null);
        }
        state = State.ACTIVE;
        xid = id;
        timeout = deadline;
        return work == null;
    }

    synchronized void end(BranchId id, int flags) throws XAException {
        boolean suspends = flags == XAResource.TMSUSPEND;
        FerryXAResource.checkFlags(suspends || flags == XAResource.TMSUCCESS || flags == XAResource.TMFAIL, flags);
        require(id, State.ACTIVE, suspends ? State.ACTIVE : State.SUSPENDED);
        state = suspends ? State.SUSPENDED : State.IDLE;
        hasFailed |= flags == XAResource.TMFAIL;
    }

    /**
     * Admits a send or a receive. Work outside a branch would join the next one, which is right only for a message whose listener is
     * about to start that branch.
     */
    synchronized void admit(JmsTransactionId transaction, boolean mayPrecedeBranch) throws JMSException {
        if (state != State.ACTIVE && !(state == State.NONE && mayPrecedeBranch)) {
            throw new jakarta.jms.IllegalStateException("the XA session is in no active transaction; it may have timed out. Begin one, or use a session without XA");
        }
        if (timeout.hasPassed()) {
            throw Reason.exception(Reason.BACKED_OUT, "branch " + xid + " has timed out; roll it back", null);
        }
        if (work == null) {
            work = transaction;
        }
    }

    /** Begins a prepare or a one-phase commit, and returns the transaction that has its work, or null. */
    synchronized JmsTransactionId beginCommit(BranchId id) throws XAException {
        require(id, State.IDLE, State.IDLE);
        state = State.COMPLETING;
        return work;
    }

    /** Returns false if it is not this session's unprepared branch. */
    synchronized boolean beginRollback(BranchId id) throws XAException {
        if (!id.equals(xid)) {
            return false;
        }
        if (state == State.COMPLETING) {
            throw FerryXAResource.error(XAException.XAER_PROTO, "another thread is completing branch " + id, null);
        }
        state = State.COMPLETING;
        return true;
    }

    synchronized void checkCanCommit() throws XAException {
        if (timeout.hasPassed()) {
            throw FerryXAResource.error(XAException.XA_RBTIMEOUT, "branch " + xid + " has timed out", null);
        }
        if (hasFailed) {
            throw FerryXAResource.error(XAException.XA_RBROLLBACK, "branch " + xid + " was ended with TMFAIL", null);
        }
    }

    synchronized void notePrepared() {
        prepared = xid;
    }

    synchronized void beginSecondPhase(BranchId id) throws XAException {
        if (id.equals(xid)) {
            throw FerryXAResource.error(XAException.XAER_PROTO, "branch " + id + " is not prepared", null);
        }
        if (id.equals(prepared)) {
            prepared = null;
        }
    }

    /** Frees the session, and returns whether it is to be closed now. */
    synchronized boolean finish() {
        state = State.NONE;
        xid = null;
        work = null;
        hasFailed = false;
        timeout = new Deadline(-1);
        return closesSession;
    }

    synchronized boolean hasWorkWithoutBranch() {
        return state == State.NONE && work != null;
    }

    /** Returns whether the session must stay open until its branch is complete. */
    synchronized boolean defersClose() {
        closesSession = state != State.NONE;
        return closesSession;
    }

    private void require(BranchId id, State one, State other) throws XAException {
        if (id.equals(prepared)) {
            throw FerryXAResource.error(XAException.XAER_PROTO, "branch " + id + " is prepared already", null);
        }
        if (!id.equals(xid)) {
            throw FerryXAResource.error(XAException.XAER_NOTA, "this session has no branch " + id, null);
        }
        if (state != one && state != other) {
            throw FerryXAResource.error(XAException.XAER_PROTO, "branch " + id + " is " + state + ", not " + one, null);
        }
    }
}
