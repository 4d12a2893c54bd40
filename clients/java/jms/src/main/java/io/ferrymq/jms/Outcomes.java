package io.ferrymq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.proton.amqp.Binary;

/** Asks a queue manager about commits and prepared branches. This works while the JMS connection is down, elsewhere or closed. */
final class Outcomes {
    private static final long CLOSE_TIMEOUT_MS = 1000;

    private final Settings settings;
    private final JmsConnectionInfo info;
    private final Connector connector;
    private final Map<JmsSessionId, Commit> sent = new ConcurrentHashMap<>();

    /** A commit that may have reached its queue manager. */
    record Commit(Origin origin, Binary transaction, long sentAtNanos) {
        String unitOfWork() {
            return origin.unitOfWork(transaction);
        }
    }

    Outcomes(Settings settings, JmsConnectionInfo info, Connector connector) {
        this.settings = settings;
        this.info = info;
        this.connector = connector;
    }

    void noteSent(JmsSessionId session, Commit commit) {
        sent.put(session, commit);
    }

    /** Null if the session's commit was never sent, or was refused. */
    Commit takeSent(JmsSessionId session) {
        return sent.remove(session);
    }

    Deadline deadline() {
        return new Deadline(settings.inDoubtTimeout());
    }

    /** Whether it took effect. After false it never will. */
    boolean resolve(Commit commit) throws CommitInDoubtException {
        String answer;
        try {
            answer = ask(commit.origin(), Set.of(), false, () -> "resolve " + commit.origin().id() + " " + commit.unitOfWork() + " "
                    + TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - commit.sentAtNanos()));
        } catch (JMSException failure) {
            throw new CommitInDoubtException(this, commit, failure.getMessage(), failure);
        }
        return switch (answer) {
            case "committed" -> true;
            case "backed-out" -> false;
            default -> throw new CommitInDoubtException(this, commit, "the queue manager no longer has the outcome", null);
        };
    }

    /** Commits, rolls back or forgets a prepared branch. */
    void endBranch(String verb, BranchId xid) throws JMSException {
        AtomicInteger attempts = new AtomicInteger();
        try {
            ask(connector.current().origin(), Set.of(Reason.XID_UNKNOWN, Reason.XID_IN_USE, Reason.HEURISTIC_COMMIT, Reason.HEURISTIC_BACKOUT), false, () -> {
                attempts.incrementAndGet();
                return verb + " " + xid;
            });
        } catch (JMSException refusal) {
            // Otherwise an attempt whose answer was lost has ended it.
            if (attempts.get() == 1 || !Reason.XID_UNKNOWN.equals(refusal.getErrorCode())) {
                throw refusal;
            }
        }
    }

    List<BranchId> branches() throws JMSException {
        List<BranchId> all = new ArrayList<>();
        while (true) {
            String page = ask(connector.current().origin(), Set.of(), true, () -> all.isEmpty() ? "recover" : "recover " + all.get(all.size() - 1));
            if (page.isEmpty()) {
                return all;
            }
            Stream.of(page.split(" ")).map(BranchId::parse).forEach(all::add);
        }
    }

    /**
     * Repeats a request until it is answered or refused with one of the {@code verdicts}, or the time is up.
     *
     * @param endsAtStop whether it is not worth holding up the application's stop
     */
    private String ask(Origin origin, Set<String> verdicts, boolean endsAtStop, Supplier<String> request) throws JMSException {
        Deadline deadline = deadline();
        while (true) {
            try {
                Wire own = connector.current();
                if (!own.control().hasEnded() && own.origin().id().equals(origin.id())) {
                    return ControlLink.await(own.control().ask(request.get(), null), deadline);
                }
                Wire separate = dial(origin);
                try {
                    return ControlLink.await(separate.control().ask(request.get(), null), deadline);
                } finally {
                    separate.close();
                }
            } catch (JMSException failure) {
                if (verdicts.contains(String.valueOf(failure.getErrorCode())) || failure instanceof JMSSecurityException
                        || endsAtStop && settings.stopped().isDone() || !deadline.pause()) {
                    throw failure;
                }
            }
        }
    }

    private Wire dial(Origin origin) throws JMSException {
        JmsConnectionInfo separate = info.copy();
        separate.setConnection(info.getConnection());
        separate.getExtensionMap().putAll(info.getExtensionMap());
        // By this form the node knows that it is no application's client id.
        separate.setClientId("ID:" + UUID.randomUUID() + ":1", false);
        separate.setCloseTimeout(CLOSE_TIMEOUT_MS);
        Wire wire;
        try {
            wire = new Dialer(settings, separate, origin.name()).dial(null, origin.route());
        } catch (JMSException failure) {
            if (!Reason.Q_MGR_NAME_ERROR.equals(failure.getErrorCode()) || origin.name().equals(settings.virtualHost())) {
                throw failure;
            }
            // The other members of a uniform cluster answer for one that was deleted.
            return new Dialer(settings, separate, settings.virtualHost()).dial(null, null);
        }
        if (settings.isXa() && !wire.origin().id().equals(origin.id())) {
            wire.close();
            throw Reason.exception(Reason.RECONNECT_QMID_MISMATCH, origin.name() + " is now another queue manager of that name; check the CCDT", null);
        }
        return wire;
    }
}
