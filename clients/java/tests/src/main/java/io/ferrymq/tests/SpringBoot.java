package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.boot.Banner;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.core.JmsTemplate;

/** Applications with Actuator. {@link Starter} runs these cases on the class paths of Spring Boot 3 and 4. */
class SpringBoot {
    /** Has its own container factory, as topics need. */
    @EnableAutoConfiguration
    static class Payments {
        @Bean
        static DefaultJmsListenerContainerFactory own(ConnectionFactory connections) {
            DefaultJmsListenerContainerFactory containers = new DefaultJmsListenerContainerFactory();
            containers.setConnectionFactory(connections);
            containers.setSessionTransacted(true);
            return containers;
        }

        @JmsListener(destination = "${refunds}", containerFactory = "own")
        void onRefund(String refund) {
            throw new IllegalArgumentException("no payment for " + refund);
        }

        @JmsListener(destination = "${payments}")
        String onPayment(String payment) {
            return "paid " + payment;
        }
    }

    private static ConfigurableApplicationContext run(String... properties) {
        SpringApplicationBuilder application = new SpringApplicationBuilder(Payments.class).bannerMode(Banner.Mode.OFF);
        return application.properties("spring.application.name=payments", "ferrymq.queue-manager=QM1",
                "spring.ssl.bundle.pem.mq.keystore.certificate=" + Site.certificate("app.crt").toUri(), "spring.ssl.bundle.pem.mq.keystore.private-key=" + Site.certificate("app.key").toUri(),
                "spring.ssl.bundle.pem.mq.truststore.certificate=" + Site.certificate("ca.crt").toUri(), "ferrymq.ssl-bundle=mq").properties(properties).run();
    }

    /** The class of the indicator differs between the versions. */
    private static String health(ConfigurableApplicationContext context) throws ReflectiveOperationException {
        Object indicator = context.getBean("jmsHealthContributor");
        return indicator.getClass().getMethod("health").invoke(indicator).toString();
    }

    private static void pays(ConfigurableApplicationContext context, Queue payments) throws JMSException {
        JmsTemplate template = context.getBean(JmsTemplate.class);
        template.setReceiveTimeout(Site.PATIENCE);
        assertEquals("paid 7", Site.text(template.sendAndReceive(payments, session -> session.createTextMessage("7"))));
    }

    @Test
    void anOutageShowsInHealthAndTheLogAndDoesNotHoldUpTheStop() throws Exception {
        Queue payments = Site.queue("");
        try (Relay relay = new Relay();
                ConfigurableApplicationContext context = run("ferrymq.conn-name=" + Site.connName(relay.address()), "ferrymq.channel=APP.SVRCONN", "payments=" + payments,
                        "refunds=" + Site.queue(""), "spring.lifecycle.timeout-per-shutdown-phase=1h", "ferrymq.connect-timeout=3600000")) {
            pays(context, payments);
            assertTrue(health(context).startsWith("UP"));
            assertTrue(Site.mqsc("DISPLAY QSTATUS(" + payments + ") TYPE(HANDLE) ALL").contains("APPLTAG(payments)"));
            String log = Site.logOf(() -> {
                relay.leadTo(null);
                for (int attempt = 0; attempt < 6; attempt++) {
                    relay.cutAndAwaitAttempt();
                }
                Site.await("the cause", () -> health(context).matches("(?s)DOWN.*2009: the connection to QM1 was lost.*2538.*"));
                relay.leadTo(Site.listener(1, "mq"));
                Site.await("the reconnect", () -> health(context).startsWith("UP"));
                pays(context, payments);
            });
            // There are two connections: the cached one, and that of the default listener. A slow machine can make the outage long enough for a warning.
            List<String> lines = log.lines().filter(line -> line.matches(".* (INFO|WARN|ERROR) .*") && !line.matches(".*(Transport failed|and still trying|JmsHealthIndicator).*")).toList();
            assertEquals(List.of("interrupted", "interrupted", "restored", "restored"), lines.stream().map(line -> line.replaceFirst(".* (\\w+) to server: .*", "$1")).sorted().toList());

            relay.leadTo(null);
            relay.cut();
            Site.await("the outage", () -> health(context).startsWith("DOWN"));
            JmsTemplate template = context.getBean(JmsTemplate.class);
            Future<Object> sending = Site.inBackground(Executors.callable(() -> template.convertAndSend(payments, "8")));
            Site.await("a call that waits for the reconnect", () -> Thread.getAllStackTraces().values().stream().flatMap(Stream::of).anyMatch(frame -> "convertAndSend".equals(frame.getMethodName())));
            Site.inBackground(Executors.callable(context::close)).get(Site.PATIENCE, TimeUnit.MILLISECONDS);
            assertThrows(ExecutionException.class, () -> sending.get(Site.PATIENCE, TimeUnit.MILLISECONDS));
            assertFalse(context.isActive());
        }
    }

    @Test
    void aTableOnTheClassPathServesAnOwnContainerFactoryWithCauses() throws Exception {
        Queue backouts = Site.queue("");
        Queue refunds = Site.queue("BOTHRESH(2) BOQNAME(" + backouts + ")");
        try (ConfigurableApplicationContext context = run("ferrymq.ccdt=classpath:ccdt.json", "payments=" + Site.queue(""), "refunds=" + refunds)) {
            context.getBean(JmsTemplate.class).convertAndSend(refunds, "refund 7");
            assertEquals("java.lang.IllegalArgumentException: no payment for refund 7", Site.take(backouts).getStringProperty("JMS_FerryMQ_DeadLetterCause"));
        }
    }

    @Test
    void thePropertiesOfAnotherStarterAloneNameTheManual() {
        for (String property : List.of("ibm.mq.connName=localhost(1414)", "spring.activemq.broker-url=tcp://localhost:61616")) {
            Throwable cause = NestedExceptionUtils.getMostSpecificCause(assertThrows(RuntimeException.class, () -> run(property, "payments=P", "refunds=R")));
            assertTrue(cause.getMessage().contains("docs/reference/jms.md"), cause::toString);
        }
    }
}
