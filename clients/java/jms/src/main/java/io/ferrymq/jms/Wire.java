package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Channel;
import io.netty.buffer.ByteBuf;
import jakarta.jms.JMSException;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.meta.JmsResource;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.meta.JmsSessionInfo;
import org.apache.qpid.jms.meta.JmsTransactionId;
import org.apache.qpid.jms.meta.JmsTransactionInfo;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.DefaultProviderListener;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFuture;
import org.apache.qpid.jms.provider.ProviderWrapper;
import org.apache.qpid.jms.provider.WrappedAsyncResult;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.apache.qpid.jms.provider.exceptions.ProviderTransactionRolledBackException;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.engine.Delivery;
import org.apache.qpid.proton.engine.Session;

/** One open network connection. It lies below Qpid's failover, and so knows what was really sent, and to which queue manager. */
final class Wire extends ProviderWrapper<AmqpProvider> {
    private final Origin origin;
    private final String clientId;
    private final ControlLink control;
    private final ClosedSubscribers closedSubscribers;
    private final Map<JmsSessionId, WireSession> sessions = new ConcurrentHashMap<>();
    private final AtomicReference<ProviderException> failure = new AtomicReference<>();
    private volatile FerryConnection connection;
    /** The latest step of a reconnect. If the wire fails while that declares a transaction, Qpid JMS would wait for good. */
    private volatile ProviderFuture restoring;

    Wire(AmqpProvider amqp, Origin origin, String clientId) {
        super(amqp);
        listener = new DefaultProviderListener();
        this.origin = origin;
        this.clientId = clientId;
        closedSubscribers = new ClosedSubscribers(amqp);
        control = new ControlLink(amqp, () -> {
            Session session = amqp.getProtonConnection().session();
            session.open();
            return session;
        });
    }

    Origin origin() {
        return origin;
    }

    /** For requests that belong to no session. */
    ControlLink control() {
        return control;
    }

    /** Null unless it has failed. */
    ProviderException failure() {
        return failure.get();
    }

    /** False once the application has set another client id. */
    boolean isOpenedAs(JmsConnectionInfo info) {
        return clientId.equals(info.getClientId());
    }

    /** Whether a send that is written now can take effect without a commit. */
    boolean storesAtOnce(JmsOutboundMessageDispatch envelope) {
        return failure() == null && session(envelope.getProducerId().getParentId()).filter(WireSession::isTransacted).isEmpty();
    }

    /** Sends a request as part of a transaction. */
    CompletableFuture<String> ask(JmsSessionId sessionId, JmsTransactionId transaction, String request) throws JMSException {
        WireSession session = sessions.get(sessionId);
        Binary id = session == null ? null : session.idOf(transaction);
        if (id == null) {
            throw Reason.exception(Reason.BACKED_OUT, "the connection was lost during the transaction", failure());
        }
        return session.control().ask(request, id);
    }

    @Override
    public void create(JmsResource resource, AsyncResult request) throws ProviderException {
        if (resource instanceof JmsConnectionInfo info) {
            if (next.isFailed() || !isOpenedAs(info)) {
                throw new ProviderIOException("the connection must be opened again");
            }
            connection = (FerryConnection) info.getConnection();
            request.onSuccess();
            return;
        }
        // The application's calls have a wrapper of the failover, which repeats them.
        if (request instanceof ProviderFuture step) {
            restoring = step;
        }
        String subscription = resource instanceof JmsConsumerInfo consumer ? consumer.getSubscriptionName() : null;
        closedSubscribers.runAfter(subscription, result -> next.create(resource, result), new WrappedAsyncResult(request) {
            @Override
            public void onSuccess() {
                remember(resource);
                super.onSuccess();
            }
        });
    }

    private void remember(JmsResource resource) {
        if (resource instanceof JmsSessionInfo info) {
            sessions.put(info.getId(), new WireSession(next, info));
        } else if (resource instanceof JmsTransactionInfo transaction) {
            session(transaction.getSessionId()).ifPresent(session -> session.declare(transaction));
        } else if (resource instanceof JmsConsumerInfo consumer) {
            session(consumer.getParentId()).ifPresent(session -> session.add(consumer));
        }
    }

    @Override
    public void destroy(JmsResource resource, AsyncResult request) throws ProviderException {
        forget(resource);
        if (resource instanceof JmsConsumerInfo consumer) {
            closedSubscribers.add(consumer);
        }
        next.destroy(resource, request);
    }

    @Override
    public void unsubscribe(String subscription, AsyncResult request) throws ProviderException {
        closedSubscribers.runAfter(subscription, result -> next.unsubscribe(subscription, result), request);
    }

    @Override
    public void onResourceClosed(JmsResource resource, ProviderException cause) {
        forget(resource);
        super.onResourceClosed(resource, cause);
    }

    private void forget(JmsResource resource) {
        if (resource instanceof JmsSessionInfo info) {
            Optional.ofNullable(sessions.remove(info.getId())).ifPresent(session -> session.control().end("the session is closed"));
        } else if (resource instanceof JmsConsumerInfo consumer) {
            session(consumer.getParentId()).ifPresent(session -> session.remove(consumer));
        }
    }

    @Override
    public void send(JmsOutboundMessageDispatch envelope, AsyncResult request) throws ProviderException {
        Channel channel = origin.route().channel();
        int length = ((ByteBuf) envelope.getPayload()).readableBytes();
        if (channel.messageLengthMax() > 0 && length > channel.messageLengthMax()) {
            String text = "the message has " + length + " bytes with its headers, and the CCDT allows " + channel.messageLengthMax()
                    + " on " + channel.name() + "; raise maximumMessageLength";
            request.onFailure(new ProviderException(text, Reason.exception(Reason.DATA_LENGTH_ERROR, text, null)));
        } else {
            next.send(envelope, request);
        }
    }

    @Override
    public void acknowledge(JmsInboundMessageDispatch envelope, ACK_TYPE type, AsyncResult request) throws ProviderException {
        WireSession session = sessions.get(envelope.getConsumerId().getParentId());
        boolean consumes = type == ACK_TYPE.ACCEPTED && !envelope.getConsumerInfo().isBrowser();
        if (session == null) {
            next.acknowledge(envelope, type, request);
        } else if (envelope.getProviderHint() instanceof Delivery delivery && !next.getProtonConnection().equals(delivery.getLink().getSession().getConnection())) {
            // It came over an earlier wire, and is back on its queue. Qpid JMS would commit the rest of the transaction without it.
            if (consumes) {
                session.breakTransaction();
            }
            request.onSuccess();
        } else if (type == ACK_TYPE.RELEASED) {
            session.explain(result -> next.acknowledge(envelope, type, result), request);
        } else {
            FailureCause.take();
            // Without a transaction Qpid JMS would leave it unsettled for good. The commit fails either way.
            next.acknowledge(envelope, consumes && session.lacksTransaction() ? ACK_TYPE.MODIFIED_FAILED : type, request);
        }
    }

    @Override
    public void commit(JmsTransactionInfo transaction, JmsTransactionInfo following, AsyncResult request) throws ProviderException {
        FailureCause.take();
        WireSession session = sessions.get(transaction.getSessionId());
        Binary id = session == null ? null : session.idOf(transaction.getId());
        if (id == null) {
            request.onFailure(new ProviderTransactionRolledBackException("the connection was lost during the transaction"));
            return;
        }
        session.declare(following);
        Outcomes outcomes = connection.outcomes();
        outcomes.noteSent(transaction.getSessionId(), new Outcomes.Commit(origin, id, System.nanoTime()));
        next.commit(transaction, following, new WrappedAsyncResult(request) {
            @Override
            public void onFailure(ProviderException result) {
                // Only at this level does that exception mean that the node has said so.
                if (result instanceof ProviderTransactionRolledBackException && !isComplete()) {
                    outcomes.takeSent(transaction.getSessionId());
                }
                super.onFailure(result);
            }
        });
    }

    @Override
    public void rollback(JmsTransactionInfo transaction, JmsTransactionInfo following, AsyncResult request) throws ProviderException {
        WireSession session = sessions.get(transaction.getSessionId());
        if (session == null || session.idOf(transaction.getId()) == null) {
            // It has ended with its wire.
            request.onSuccess();
        } else {
            session.declare(following);
            WireSession.Step rollback = result -> next.rollback(transaction, following, result);
            if (transaction.isInDoubt() && following != null) {
                session.rollBackBroken(rollback, request);
            } else {
                session.explain(rollback, request);
            }
        }
    }

    @Override
    public void recover(JmsSessionId id, AsyncResult request) {
        session(id).ifPresentOrElse(session -> session.recover(request), request::onSuccess);
    }

    /** Only the table and redirects name other nodes. */
    @Override
    public List<URI> getAlternateURIs() {
        return List.of();
    }

    @Override
    public void onConnectionFailure(ProviderException cause) {
        failure.compareAndSet(null, cause);
        super.onConnectionFailure(cause);
        Optional.ofNullable(restoring).ifPresent(step -> step.onFailure(cause));
        endRequests("the connection was lost: " + cause.getMessage());
    }

    @Override
    public void close() {
        next.close();
        endRequests("the connection is closed");
    }

    private void endRequests(String why) {
        control.end(why);
        sessions.values().forEach(session -> session.control().end(why));
    }

    private Optional<WireSession> session(JmsSessionId id) {
        return Optional.ofNullable(sessions.get(id));
    }
}
