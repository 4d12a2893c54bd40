package io.ferrymq.tests;

import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** Hides that a proxy is Serializable. Narayana would write it to its log, and not recover it as it does a real resource. */
record PlainResource(XAResource next) implements XAResource {
    @Override
    public void start(Xid xid, int flags) throws XAException {
        next.start(xid, flags);
    }

    @Override
    public void end(Xid xid, int flags) throws XAException {
        next.end(xid, flags);
    }

    @Override
    public int prepare(Xid xid) throws XAException {
        return next.prepare(xid);
    }

    @Override
    public void commit(Xid xid, boolean onePhase) throws XAException {
        next.commit(xid, onePhase);
    }

    @Override
    public void rollback(Xid xid) throws XAException {
        next.rollback(xid);
    }

    @Override
    public void forget(Xid xid) throws XAException {
        next.forget(xid);
    }

    @Override
    public Xid[] recover(int flags) throws XAException {
        return next.recover(flags);
    }

    @Override
    public int getTransactionTimeout() throws XAException {
        return next.getTransactionTimeout();
    }

    @Override
    public boolean setTransactionTimeout(int seconds) throws XAException {
        return next.setTransactionTimeout(seconds);
    }

    @Override
    public boolean isSameRM(XAResource other) {
        return equals(other);
    }
}
