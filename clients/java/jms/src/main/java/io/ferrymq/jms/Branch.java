package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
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
    /** The thread that has started or resumed the branch. */
    private Thread worker;
    /** It may believe that it is still in the last branch, which timed out or was rolled back under it. */
    private Thread misled;
    /** The sessions that have joined the branch, and whether each still has work of its own. */
    private final Map<XAResource, Boolean> guests = new HashMap<>();

    /** Returns whether this begins a branch that has no work yet. */
    synchronized boolean start(BranchId id, int flags, Deadline deadline) throws XAException {
        if (flags == XAResource.TMJOIN || flags == XAResource.TMRESUME) {
            // Transaction managers differ in which flag they pair with which end.
            require(id, State.IDLE, State.SUSPENDED);
            checkCanCommit();
            state = State.ACTIVE;
            worker = Thread.currentThread();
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
        worker = Thread.currentThread();
        misled = null;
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
     * Admits a send or a receive, and returns whether it must commit by itself. Outside a branch it must, unless it belongs to a listener,
     * which may be about to start a branch.
     */
    synchronized boolean admit(JmsTransactionId transaction, boolean mayPrecedeBranch) throws JMSException {
        boolean isAlone = state == State.NONE && work == null && !mayPrecedeBranch;
        if (state != State.ACTIVE && state != State.NONE || isAlone && Thread.currentThread().equals(misled)) {
            throw new jakarta.jms.IllegalStateException("the XA session is in no active transaction; it may have timed out. Begin another, or use a new session");
        }
        if (timeout.hasPassed()) {
            throw Reason.exception(Reason.BACKED_OUT, "branch " + xid + " has timed out; roll it back", null);
        }
        if (work == null && !isAlone) {
            work = transaction;
        }
        return isAlone;
    }

    synchronized boolean is(BranchId id) {
        return id.equals(xid);
    }

    /** Lets another session join, and returns the transaction that will take its work. */
    synchronized JmsTransactionId host(BranchId id, XAResource guest, JmsTransactionId transaction) throws XAException {
        require(id, State.IDLE, State.IDLE);
        checkCanCommit();
        guests.put(guest, true);
        work = work == null ? transaction : work;
        return work;
    }

    /** A guest has handed over its work, or has lost it. */
    synchronized void release(BranchId id, XAResource guest, boolean isIntact) {
        if (is(id)) {
            guests.put(guest, false);
            hasFailed |= !isIntact;
        }
    }

    synchronized List<XAResource> unfinishedGuests() {
        return guests.keySet().stream().filter(guests::get).toList();
    }

    synchronized boolean hasGuest(XAResource guest) {
        return guests.containsKey(guest);
    }

    /** Begins a prepare or a one-phase commit, and returns the transaction that has its work, or null. */
    synchronized JmsTransactionId beginCommit(BranchId id) throws XAException {
        require(id, State.IDLE, State.IDLE);
        if (guests.containsValue(true)) {
            throw FerryXAResource.error(XAException.XAER_PROTO, "another session has joined branch " + id + ", and has not ended it", null);
        }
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
        if (state != State.IDLE || !Thread.currentThread().equals(worker)) {
            misled = worker;
        }
        state = State.COMPLETING;
        return true;
    }

    synchronized void checkCanCommit() throws XAException {
        if (timeout.hasPassed()) {
            throw FerryXAResource.error(XAException.XA_RBTIMEOUT, "branch " + xid + " has timed out", null);
        }
        if (hasFailed) {
            throw FerryXAResource.error(XAException.XA_RBROLLBACK, "branch " + xid + " was ended with TMFAIL, or has lost the work of a session that joined it", null);
        }
    }

    synchronized void notePrepared(BranchId id) {
        prepared = id;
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
        if (timeout.hasPassed()) {
            misled = worker;
        }
        guests.clear();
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
