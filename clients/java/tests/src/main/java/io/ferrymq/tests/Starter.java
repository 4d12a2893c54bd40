package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;

/** A Spring Boot application with nothing but the starter and its two properties. */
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

    @Test
    void aListenersExceptionIsTheCauseOfItsDeadLetter() throws Exception {
        Site.ferrymq("mqsc", "QM2", "-e", "DEFINE QLOCAL(FAILED) REPLACE", "-e", "DEFINE QLOCAL(SHOP) REPLACE BOTHRESH(2) BOQNAME(FAILED)");
        Path table = Site.table(Site.entry(Site.listener(2, "mq"), "CN=QM2"));
        Site.output(Site.java(Shop.class.getName(), "--ferrymq.ccdt=" + table, "--ferrymq.queue-manager=*QM1", "--ferrymq.prefetch-policy.all=10", "--orders=SHOP", "--backouts=FAILED"));
    }
}
