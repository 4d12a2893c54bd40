package io.ferrymq.tests;

import io.ferrymq.jms.FailureCause;
import jakarta.annotation.Resource;
import jakarta.ejb.ActivationConfigProperty;
import jakarta.ejb.EJBException;
import jakarta.ejb.MessageDriven;
import jakarta.ejb.MessageDrivenContext;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.IllegalStateRuntimeException;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Session;
import jakarta.transaction.InvalidTransactionException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import java.lang.reflect.Proxy;
import java.util.Map;
import javax.transaction.xa.XAResource;

/** Sends a receipt for each order, and a copy of it through a JMSContext. "poison" always fails after that, "flaky" does once, and "crash" once ends the server between the phases. */
@MessageDriven(activationConfig = {
    @ActivationConfigProperty(propertyName = "jndiParameters", propertyValue = "java.naming.factory.initial=io.ferrymq.jms.FerryInitialContextFactory"),
    @ActivationConfigProperty(propertyName = "connectionFactory", propertyValue = "XAConnectionFactory"),
    @ActivationConfigProperty(propertyName = "destination", propertyValue = "queue/BEAN.ORDERS")})
public class OrderBean implements MessageListener {
    @Resource(lookup = "java:/jms/FerryMQ")
    private ConnectionFactory factory;

    @Resource(lookup = "java:/jms/Untyped")
    private ConnectionFactory untyped;

    @Resource(lookup = "java:/TransactionManager")
    private TransactionManager transactions;

    @Resource
    private MessageDrivenContext container;

    @Override
    public void onMessage(Message message) {
        try (Connection connection = factory.createConnection()) {
            String receipt = message.getBody(String.class) + message.getIntProperty("JMSXDeliveryCount");
            Session session = connection.createSession();
            session.createProducer(session.createQueue("BEAN.RECEIPTS")).send(session.createTextMessage(receipt));
            try (JMSContext context = factory.createContext()) {
                context.createProducer().send(context.createQueue("BEAN.COPIES"), receipt);
            }
            if (receipt.startsWith("good")) {
                sendOutsideTransaction();
                sendThroughUntypedPool();
            } else if (receipt.startsWith("poison")) {
                RuntimeException failure = new IllegalArgumentException("unknown article");
                FailureCause.set(failure);
                throw failure;
            } else if ("flaky1".equals(receipt)) {
                container.setRollbackOnly();
            } else if ("crash1".equals(receipt)) {
                transactions.getTransaction().enlistResource(haltingAtPrepare());
            }
        } catch (JMSException | RollbackException | SystemException | InvalidTransactionException failure) {
            throw new EJBException(failure);
        }
    }

    private void sendOutsideTransaction() throws JMSException, SystemException, InvalidTransactionException {
        Transaction suspended = transactions.suspend();
        try (Connection connection = factory.createConnection(); JMSContext context = factory.createContext()) {
            Session session = connection.createSession();
            session.createProducer(session.createQueue("BEAN.OUTSIDE")).send(session.createTextMessage("classic"));
            context.createProducer().send(context.createQueue("BEAN.OUTSIDE"), "simplified");
        } finally {
            transactions.resume(suspended);
        }
    }

    /** The classic API reports what has happened to a JMSContext. */
    private void sendThroughUntypedPool() throws JMSException {
        try (JMSContext context = untyped.createContext()) {
            context.createProducer().send(context.createQueue("BEAN.UNTYPED"), "sent outside the transaction");
        } catch (IllegalStateRuntimeException refusal) {
            try (Connection connection = untyped.createConnection()) {
                Session session = connection.createSession();
                session.createProducer(session.createQueue("BEAN.UNTYPED")).send(session.createTextMessage(refusal.getMessage()));
            }
        }
    }

    private static XAResource haltingAtPrepare() {
        return (XAResource) Proxy.newProxyInstance(Thread.currentThread().getContextClassLoader(), new Class<?>[] {XAResource.class}, (proxy, method, arguments) -> {
            if ("prepare".equals(method.getName())) {
                Runtime.getRuntime().halt(1);
            }
            return Map.of(int.class, 0, boolean.class, false).get(method.getReturnType());
        });
    }
}
