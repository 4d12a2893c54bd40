package io.ferrymq.jms;

import jakarta.jms.JMSException;

/**
 * The answer to a commit was lost, and its queue manager could not say in time what became of it. The error code is 9002.
 *
 * <p>The transaction may have committed, so do not repeat its sends before {@link #resolve()} has returned false.
 */
public final class CommitInDoubtException extends JMSException {
    private static final long serialVersionUID = 1L;

    private final transient Outcomes outcomes;
    private final transient Outcomes.Commit commit;

    CommitInDoubtException(Outcomes outcomes, Outcomes.Commit commit, String why, Exception cause) {
        super(Reason.IN_DOUBT + ": unit of work " + commit.unitOfWork() + " on " + commit.origin().name()
                + " may have committed; call resolve() before you repeat it: " + why, Reason.IN_DOUBT);
        this.outcomes = outcomes;
        this.commit = commit;
        setLinkedException(cause);
        initCause(cause);
    }

    /**
     * Asks again, also after the connection is closed. A queue manager normally keeps an outcome for 15 minutes.
     *
     * @return whether the transaction committed
     * @throws CommitInDoubtException if that is still unknown, or if this exception was deserialized
     */
    public boolean resolve() throws CommitInDoubtException {
        if (outcomes == null) {
            throw this;
        }
        return outcomes.resolve(commit);
    }
}
