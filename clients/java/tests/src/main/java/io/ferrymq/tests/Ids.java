package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.JMSContext;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import org.junit.jupiter.api.Test;

/** An id is its bytes. */
class Ids {
    private static final String DIGITS = "616263313233";

    @Test
    void regressionANumberedIdDoesNotSelectItsMultiples() throws Exception {
        Queue queue = Site.queue("");
        try (JMSContext context = Site.factory().createContext()) {
            List.of("ID:1000", "ID:10").forEach(id -> context.createProducer().setJMSCorrelationID(id).send(queue, id));
            assertEquals("ID:10", context.createConsumer(queue, "JMSCorrelationID='ID:10'").receiveBody(String.class, Site.PATIENCE));
        }
        assertEquals(List.of("ID:1000"), Site.drain(queue));
    }

    @Test
    void regressionEverySpellingOfACorrelationIdSelectsTheSameMessages() throws Exception {
        Queue queue = Site.queue("");
        try (JMSContext context = Site.factory().createContext()) {
            context.createProducer().setJMSCorrelationID("abc123").send(queue, "text");
            context.createProducer().setJMSCorrelationID("ID:" + DIGITS).send(queue, "digits");
            Message message = context.createTextMessage("bytes");
            message.setJMSCorrelationIDAsBytes("abc123".getBytes(StandardCharsets.US_ASCII));
            context.createProducer().send(queue, message).setJMSCorrelationID("abc1234").send(queue, "other");
            Site.ferrymq("put", queue.toString(), "native", "--correl", DIGITS);
            List<String> all = List.of("text", "digits", "bytes", "native");
            for (String id : List.of("abc123", "ID:" + DIGITS, "ID:" + DIGITS + "0".repeat(36), "ID:AMQP_BINARY:" + DIGITS)) {
                List<String> found = new ArrayList<>();
                for (Object selected : Collections.list((Enumeration<?>) context.createBrowser(queue, "JMSCorrelationID='" + id + "'").getEnumeration())) {
                    found.add(Site.text((Message) selected));
                }
                assertEquals(all, found, id);
            }
            for (String text : all) {
                assertEquals(text, Site.ferrymq("get", queue.toString(), "--correl", "ID:" + DIGITS, "--lines", "--quiet").lines().findFirst().orElseThrow());
            }
        }
    }
}
