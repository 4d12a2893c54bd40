package io.ferrymq.tests;

import io.ferrymq.jms.FerryConnectionFactory;
import io.ferrymq.jms.StockTls;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import jakarta.jms.TransactionRolledBackException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.function.Executable;

/** A cell of tests/tests/amqp/planned_stops.rs, with the library or the stock client. That file describes the protocol. */
public final class PlannedStops {
    private static final String STOPPING = "stopping";

    private final String cell;
    private final String way;
    private final BlockingQueue<String> commands = new LinkedBlockingQueue<>();
    private final Connection connection;
    private final Session receiving;
    private final Session sending;
    private final MessageConsumer consumer;
    private final MessageProducer producer;

    private PlannedStops(ConnectionFactory factory, String cell) throws JMSException {
        this.cell = cell;
        way = cell.split("\\.")[1];
        connection = factory.createConnection();
        if ("DURABLE".equals(way)) {
            connection.setClientID(cell);
        }
        receiving = connection.createSession(switch (way) {
            case "TRANSACTED", "BUSY" -> Session.SESSION_TRANSACTED;
            case "ACKNOWLEDGING" -> Session.CLIENT_ACKNOWLEDGE;
            default -> Session.AUTO_ACKNOWLEDGE;
        });
        Topic topic = receiving.createTopic(cell);
        Destination destination = Set.of("DURABLE", "SHARED", "SUBSCRIBER").contains(way) ? topic : receiving.createQueue(cell);
        consumer = switch (way) {
            case "DURABLE" -> receiving.createDurableConsumer(topic, cell);
            case "SHARED" -> receiving.createSharedDurableConsumer(topic, cell);
            default -> receiving.createConsumer(destination);
        };
        sending = connection.createSession("BUSY".equals(way) ? Session.SESSION_TRANSACTED : Session.AUTO_ACKNOWLEDGE);
        producer = sending.createProducer(destination);
    }

    public static void main(String[] names) throws Exception {
        FerryConnectionFactory library = Site.factory(Site.CCDT, System.getenv("FERRYMQ_QMGR"));
        JmsConnectionFactory stock = new JmsConnectionFactory(System.getenv("JMS_URL"));
        stock.setSslContext(StockTls.like(library));
        List<PlannedStops> cells = new ArrayList<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        // Each cell reports as soon as it is connected, so the harness sees progress on a slow machine.
        String first = input.readLine();
        for (String name : names) {
            PlannedStops cell = new PlannedStops(name.startsWith("STOCK.") ? stock : library, name);
            cell.commands.add(first);
            cell.start();
            cells.add(cell);
        }
        input.lines().forEach(line -> cells.forEach(each -> each.commands.add(line)));
        System.exit(0);
    }

    private void start() throws JMSException {
        switch (way) {
            case "BUSY" -> repeat(this::work);
            case "RECEIVE", "TRANSACTED" -> repeat(() -> finish(consumer.receive()));
            case "POLL" -> repeat(() -> finish(consumer.receive(200)));
            default -> consumer.setMessageListener(message -> attempt(() -> finish(message)));
        }
        if (!"BUSY".equals(way)) {
            // That of a busy cell would also hear of a transacted send that crosses the close, whose commit then fails.
            connection.setExceptionListener(this::report);
            repeat(() -> {
                String text = commands.take();
                if (!STOPPING.equals(text)) {
                    producer.send(sending.createTextMessage(text));
                }
            });
        }
        connection.start();
    }

    private void finish(Message message) throws JMSException {
        if (message != null && (!receiving.getTransacted() || commits(receiving))) {
            message.acknowledge();
            report(Site.text(message));
        }
    }

    private void work() throws JMSException, InterruptedException {
        String text = commands.take();
        if (STOPPING.equals(text)) {
            for (int lap = 0; commands.isEmpty(); lap++) {
                String got = roundTrip("lap " + lap);
                if (!got.equals("lap " + lap)) {
                    report(got + " in place of lap " + lap);
                }
            }
        } else {
            report(roundTrip(text));
        }
    }

    /** Repeats each transaction that is reported as rolled back. A false report thus duplicates a message, or loses it. */
    private String roundTrip(String text) throws JMSException {
        do {
            producer.send(sending.createTextMessage(text));
        } while (!commits(sending));
        Message message;
        do {
            message = consumer.receive();
        } while (!commits(receiving));
        return Site.text(message);
    }

    private static boolean commits(Session session) throws JMSException {
        try {
            session.commit();
            return true;
        } catch (TransactionRolledBackException rolledBack) {
            return false;
        }
    }

    private void repeat(Executable step) {
        new Thread(() -> attempt(() -> {
            while (true) {
                step.execute();
            }
        })).start();
    }

    private void attempt(Executable step) {
        try {
            step.execute();
        } catch (Throwable failure) {
            report(failure);
        }
    }

    private void report(Object text) {
        System.out.println(cell + " " + text);
    }
}
