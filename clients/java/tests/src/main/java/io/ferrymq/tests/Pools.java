package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jms.AtomikosConnectionFactoryBean;
import io.ferrymq.bridge.Narayana;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.IllegalStateRuntimeException;
import jakarta.jms.Queue;
import jakarta.jms.XAJMSContext;
import jakarta.transaction.TransactionManager;
import java.util.List;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.springframework.jms.core.JmsTemplate;

/** XA connection pools, inside and outside a transaction. */
class Pools {
    private Queue in;
    private Queue out;

    @BeforeEach
    void defineQueues() throws Exception {
        in = Site.queue("");
        out = Site.queue("");
    }

    /** Each of the three calls takes a connection, and returns it. */
    private void forward(ConnectionFactory pool) {
        JmsTemplate template = new JmsTemplate(pool);
        template.setSessionTransacted(pool instanceof AtomikosConnectionFactoryBean);
        template.setReceiveTimeout(Site.PATIENCE);
        template.convertAndSend(out, "before");
        template.convertAndSend(out, template.receiveAndConvert(in));
    }

    private void commitsAndRollsBack(TransactionManager transactions, ConnectionFactory pool) throws Exception {
        Site.put(in, "order");
        transactions.begin();
        forward(pool);
        transactions.rollback();
        assertEquals(List.of(), Site.drain(out));
        transactions.begin();
        forward(pool);
        assertEquals(List.of(), Site.drain(out));
        transactions.commit();
        assertEquals(List.of(List.of(), List.of("before", "order")), List.of(Site.drain(in), Site.drain(out)));
    }

    @Test
    void regressionAtomikosUsesSeveralConnectionsInOneTransaction() throws Exception {
        System.setProperty("com.atomikos.icatch.log_base_dir", Site.DIRECTORY.resolve("starter-log").toString());
        System.setProperty("com.atomikos.icatch.default_jta_timeout", Long.toString(Site.PATIENCE));
        for (int size : List.of(1, 5)) {
            UserTransactionManager transactions = new UserTransactionManager();
            transactions.init();
            AtomikosConnectionFactoryBean pool = new AtomikosConnectionFactoryBean();
            pool.setUniqueResourceName("pool" + size);
            pool.setXaConnectionFactory(Site.factory());
            pool.setPoolSize(size);
            try {
                commitsAndRollsBack(transactions, pool);
            } finally {
                pool.close();
                transactions.close();
            }
        }
    }

    @Test
    void regressionAPoolOfXaSessionsAlsoWorksOutsideATransaction() throws Exception {
        TransactionManager transactions = Narayana.start("pools", Site.DIRECTORY.resolve("pools-log"), List.of());
        JmsPoolXAConnectionFactory pool = new JmsPoolXAConnectionFactory();
        pool.setConnectionFactory(Site.factory());
        pool.setTransactionManager(transactions);
        try {
            commitsAndRollsBack(transactions, pool);
            Site.put(in, "alone");
            forward(pool);
            assertEquals(List.of("before", "alone"), Site.drain(out));
        } finally {
            pool.stop();
        }
        assertEquals(List.of(), Site.drain(in));
    }

    @Test
    void aThreadWhoseBranchWasRolledBackUnderItSendsNothingAlone() throws Exception {
        try (XAJMSContext context = Site.factory().createXAContext()) {
            XAResource resource = context.getXAResource();
            Xid xid = new TestXid(in.toString());
            resource.start(xid, XAResource.TMNOFLAGS);
            Site.inBackground(() -> {
                resource.end(xid, XAResource.TMFAIL);
                resource.rollback(xid);
                return null;
            }).get();
            assertThrows(IllegalStateRuntimeException.class, () -> context.createProducer().send(out, "late"));
            resource.start(xid, XAResource.TMNOFLAGS);
            resource.end(xid, XAResource.TMFAIL);
            resource.rollback(xid);
            context.createProducer().send(out, "alone");
        }
        assertEquals(List.of("alone"), Site.drain(out));
    }

    @Test
    void aListenerThatStartsNoBranchAcknowledgesByReturning() throws Exception {
        Site.put(in, "order");
        try (XAJMSContext context = Site.factory().createXAContext()) {
            context.createConsumer(in).setMessageListener(message -> context.createProducer().send(out, message));
            assertEquals("order", Site.text(Site.take(out)));
        }
        assertEquals(List.of(), Site.drain(in));
    }
}
