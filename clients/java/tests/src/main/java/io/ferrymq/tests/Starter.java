package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jms.AtomikosConnectionFactoryBean;
import io.ferrymq.bridge.Narayana;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import java.io.File;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.jms.XAConnectionFactoryWrapper;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.transaction.jta.JtaTransactionManager;

/** Spring Boot applications with the starter. */
class Starter {
    @EnableAutoConfiguration
    static class Shop {
        @JmsListener(destination = "${orders}")
        void onOrder(String order) {
            throw new IllegalArgumentException("unknown article in " + order);
        }

        public static void main(String[] arguments) throws JMSException {
            try (ConfigurableApplicationContext context = SpringApplication.run(Shop.class, arguments)) {
                JmsTemplate template = context.getBean(JmsTemplate.class);
                template.setReceiveTimeout(Site.PATIENCE);
                template.convertAndSend(context.getEnvironment().getProperty("orders"), "order 7");
                Message dead = template.receive(context.getEnvironment().getProperty("backouts"));
                assertEquals("java.lang.IllegalArgumentException: unknown article in order 7", dead.getStringProperty("JMS_FerryMQ_DeadLetterCause"));
                assertEquals(2, dead.getIntProperty("JMS_FerryMQ_DeadLetterAttempts"));
            }
        }
    }

    /** Beside a JTA transaction manager, a listener forwards each order and then fails. */
    @EnableAutoConfiguration
    static class Forwarder {
        static final AtomicInteger CALLS = new AtomicInteger();

        @Autowired
        private JmsTemplate template;

        @Bean
        static JtaTransactionManager transactionManager() {
            UserTransactionManager atomikos = new UserTransactionManager();
            return new JtaTransactionManager(atomikos, atomikos);
        }

        @JmsListener(destination = "${orders}")
        void onOrder(String order) {
            CALLS.incrementAndGet();
            template.convertAndSend("FORWARDED", order);
            throw new IllegalArgumentException("unknown article in " + order);
        }
    }

    static class Enlisting {
        @Bean
        XAConnectionFactoryWrapper wrapper() {
            return factory -> {
                AtomikosConnectionFactoryBean pool = new AtomikosConnectionFactoryBean();
                pool.setUniqueResourceName("starter");
                pool.setXaConnectionFactory(factory);
                pool.setMaxPoolSize(3);
                return pool;
            };
        }
    }

    /** Narayana with a pool, as its own starter sets them up. */
    @EnableAutoConfiguration
    static class Pooling {
        @Bean
        static JtaTransactionManager transactionManager() throws Exception {
            return new JtaTransactionManager(Narayana.start("pools", Site.DIRECTORY.resolve("pools-log"), List.of()));
        }

        @Bean
        static XAConnectionFactoryWrapper wrapper(JtaTransactionManager transactions) {
            return factory -> {
                JmsPoolXAConnectionFactory pool = new JmsPoolXAConnectionFactory();
                pool.setConnectionFactory(factory);
                pool.setTransactionManager(transactions.getTransactionManager());
                return pool;
            };
        }

        @JmsListener(destination = "${orders}")
        @SendTo("${receipts}")
        String onOrder(String order) {
            return order;
        }
    }

    private static String[] arguments(Queue orders, Queue receipts) {
        return new String[] {"--ferrymq.ccdt=" + Site.CCDT, "--ferrymq.queue-manager=QM1", "--ferrymq.ca=" + Site.certificate("ca.crt"),
            "--ferrymq.cert=" + Site.certificate("app.crt"), "--ferrymq.key=" + Site.certificate("app.key"), "--orders=" + orders, "--receipts=" + receipts};
    }

    @Test
    void regressionSpringDoesNotCommitASessionThatAPoolHasEnlisted() throws Exception {
        Queue orders = Site.queue("");
        Queue receipts = Site.queue("");
        Site.put(orders, "order 9");
        String log = Site.logOf(() -> {
            try (ConfigurableApplicationContext context = SpringApplication.run(Pooling.class, arguments(orders, receipts))) {
                assertEquals("order 9", Site.text(Site.take(receipts)));
                context.stop();
                context.getBean(JmsPoolXAConnectionFactory.class).stop();
            }
        });
        assertFalse(log.contains("Local JMS transaction failed to commit"), log);
        assertEquals(List.of(), Site.drain(orders));
    }

    /** Returns the orders that were forwarded although their listener failed. */
    private static List<String> failBesideJta(Class<?>... sources) throws Exception {
        System.setProperty("com.atomikos.icatch.log_base_dir", Site.DIRECTORY.resolve("starter-log").toString());
        System.setProperty("com.atomikos.icatch.default_jta_timeout", Long.toString(Site.PATIENCE));
        Site.mqsc("DEFINE QLOCAL(FORWARDED) REPLACE");
        Queue backouts = Site.queue("");
        Queue orders = Site.queue("BOTHRESH(3) BOQNAME(" + backouts.getQueueName() + ")");
        Forwarder.CALLS.set(0);
        try (ConfigurableApplicationContext context = SpringApplication.run(sources, arguments(orders, null))) {
            assertTrue(context.isRunning());
            Site.put(orders, "order 8");
            Message dead = Site.take(backouts);
            assertEquals("order 8", Site.text(dead));
            assertEquals("java.lang.IllegalArgumentException: unknown article in order 8", dead.getStringProperty("JMS_FerryMQ_DeadLetterCause"));
        }
        assertEquals(3, Forwarder.CALLS.get());
        return Site.drain(new JmsQueue("FORWARDED"));
    }

    @Test
    void regressionAListenerBesideJtaLosesNoMessage() throws Exception {
        assertEquals(3, failBesideJta(Forwarder.class).size());
    }

    @Test
    void aTransactionManagersWrapperGetsAnXaFactory() throws Exception {
        assertEquals(List.of(), failBesideJta(Forwarder.class, Enlisting.class));
    }

    @Test
    void aListenersExceptionIsTheCauseOfItsDeadLetter() throws Exception {
        Site.ferrymq("mqsc", "QM2", "-e", "DEFINE QLOCAL(FAILED) REPLACE", "-e", "DEFINE QLOCAL(SHOP) REPLACE BOTHRESH(2) BOQNAME(FAILED)");
        Path table = Site.table(Site.entry(Site.listener(2, "mq"), "CN=QM2"));
        ProcessBuilder java = Site.java(Shop.class.getName(), "--ferrymq.ccdt=" + table, "--ferrymq.queue-manager=*QM1", "--ferrymq.prefetch-policy.all=10", "--orders=SHOP", "--backouts=FAILED");
        // As in a shell that has sourced admin.env. The table's channel applies.
        java.command().addAll(java.command().indexOf("java"), List.of("env", "FERRYMQ_CHANNEL=ADMIN.SVRCONN"));
        Site.output(java);
    }

    /** The table in SITE is on it too. */
    private static String classPath(int boot) {
        return "%1$s/ferrymq-tests/classes:%1$s/ferrymq-tests-boot%2$d/lib/*:%3$s:%4$s".formatted(Site.BUILD, boot, jars("ferrymq-tests", "junit|slf4j-simple"), Site.DIRECTORY);
    }

    private static String jars(String module, String prefixes) {
        File folder = Site.BUILD.resolve(module).resolve("lib").toFile();
        return Stream.of(folder.listFiles()).filter(jar -> jar.getName().matches("(" + prefixes + ").*")).map(File::toString).collect(Collectors.joining(":"));
    }

    /** Spring Boot chooses other versions of Netty than Qpid JMS does. */
    @Test
    @Timeout(600)
    void theFailoverCasesPassUnderTheDependencyManagementOfSpringBoot3And4() throws Exception {
        for (int boot : List.of(3, 4)) {
            ProcessBuilder java = Site.java("-Dorg.slf4j.simpleLogger.log.org.apache.qpid.jms=info", "-cp", classPath(boot), Suites.class.getName(), "boot");
            java.command().addAll(java.command().indexOf("java"), List.of("env -u MQCCDTURL -u FERRYMQ_CA -u FERRYMQ_CERT -u FERRYMQ_KEY".split(" ")));
            Site.output(java);
        }
    }

    @Test
    void theStarterForSpringBoot4NamesTheOneFor3() throws Exception {
        String path = classPath(3) + ":" + jars("ferrymq-tests-boot4", "spring-boot-jms|spring-boot-transaction");
        String output = Site.output(Site.java("-cp", path, Shop.class.getName()), false);
        assertTrue(output.contains("replace it with io.ferrymq:ferrymq-spring-boot3-starter"), output);
    }
}
