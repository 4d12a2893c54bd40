import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.jms.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.util.ArrayList;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;
import org.apache.qpid.jms.policy.JmsDefaultRedeliveryPolicy;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;

/**
 * Makes the JMS calls of tests/console/redelivery/jms.py, on one connection.
 * A request is a URL-encoded line. Its answer is any number of such lines, then an empty one.
 */
public final class RemoteControl extends JmsConnectionFactory {
    /** Those that the call "close" ends. A "lasting" one ends with the connection. */
    private final List<Session> sessions = new ArrayList<>();
    private final BlockingQueue<Message> heard = new LinkedBlockingQueue<>();
    private final Map<String, String> request = new HashMap<>();
    private AmqpProvider provider;
    private JmsConnection connection;
    /** For sending and browsing. */
    private Session plain;
    private MessageProducer producer;
    /** The session of the newest consumer. */
    private Session session;
    private MessageConsumer consumer;
    private Message received;

    public static void main(String[] arguments) throws Exception {
        RemoteControl control = new RemoteControl();
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(control::serve);
        System.exit(0);
    }

    @Override
    protected Provider createProvider(URI uri) throws Exception {
        provider = (AmqpProvider) super.createProvider(uri);
        return provider;
    }

    private void serve(String line) {
        request.clear();
        for (String pair : line.split("&")) {
            String[] parts = pair.split("=", 2);
            request.put(parts[0], URLDecoder.decode(parts[1], UTF_8));
        }
        try {
            perform();
        } catch (Exception error) {
            answer(Map.of("error", error));
        }
        System.out.println();
    }

    private void perform() throws Exception {
        switch (request.get("call")) {
            case "connect" -> connect();
            case "disconnect" -> connection.close();
            case "cut" -> cut();
            case "temporary" -> answer(Map.of("name", plain.createTemporaryQueue().getQueueName()));
            case "send" -> send();
            case "consume" -> consume();
            case "listen" -> consumer.setMessageListener(this::failUnlessSentinel);
            case "heard" -> describe(heard.poll(number("wait"), TimeUnit.MILLISECONDS));
            case "receive" -> receive();
            case "forward" -> forward();
            case "commit" -> session.commit();
            case "rollback" -> session.rollback();
            case "recover" -> session.recover();
            case "browse" -> browse();
            case "close" -> closeConsumers();
            default -> throw new IllegalArgumentException("unknown call: " + request);
        }
    }

    private int number(String name) {
        return Integer.parseInt(request.get(name));
    }

    private Destination destination() throws JMSException {
        return request.containsKey("topic") ? plain.createTopic(request.get("topic")) : plain.createQueue(request.get("queue"));
    }

    private void connect() throws JMSException {
        sessions.clear();
        setRemoteURI(request.get("url"));
        connection = (JmsConnection) createConnection();
        connection.setClientID(request.get("client"));
        connection.start();
        plain = connection.createSession();
        producer = plain.createProducer(null);
    }

    /** Closes the socket, after a round trip which shows that the node has read all earlier frames. */
    private void cut() throws Exception {
        connection.createSession(Session.SESSION_TRANSACTED);
        provider.getTransport().close();
    }

    private void send() throws JMSException {
        Message message = plain.createTextMessage(request.get("body"));
        if ("bytes".equals(request.get("type"))) {
            BytesMessage bytes = plain.createBytesMessage();
            bytes.writeBytes(request.get("body").getBytes(UTF_8));
            message = bytes;
        }
        message.setStringProperty("label", request.get("label"));
        producer.send(destination(), message, number("mode"), Message.DEFAULT_PRIORITY, number("ttl"));
        answer(Map.of("id", message.getJMSMessageID(), "expiration", message.getJMSExpiration()));
    }

    private void consume() throws JMSException {
        // A new session copies these policies.
        ((JmsDefaultPrefetchPolicy) connection.getPrefetchPolicy()).setAll(number("prefetch"));
        ((JmsDefaultRedeliveryPolicy) connection.getRedeliveryPolicy()).setMaxRedeliveries(number("limit"));
        session = connection.createSession(number("mode"));
        if (!request.containsKey("lasting")) {
            sessions.add(session);
        }
        String name = request.get("subscription");
        consumer = switch (request.get("kind")) {
            case "durable" -> session.createDurableConsumer((Topic) destination(), name);
            case "shared" -> session.createSharedConsumer((Topic) destination(), name);
            case "shared_durable" -> session.createSharedDurableConsumer((Topic) destination(), name);
            default -> session.createConsumer(destination(), request.get("selector"));
        };
    }

    private void failUnlessSentinel(Message message) {
        heard.add(message);
        try {
            if (!"sentinel".equals(message.getStringProperty("label"))) {
                throw new IllegalArgumentException("the listener fails on purpose");
            }
        } catch (JMSException error) {
            throw new AssertionError(error);
        }
    }

    private void receive() throws JMSException {
        received = number("wait") == 0 ? consumer.receiveNoWait() : consumer.receive(number("wait"));
        describe(received);
    }

    private void forward() throws JMSException {
        try (MessageProducer forwarder = session.createProducer(destination())) {
            forwarder.send(received);
        }
    }

    private void browse() throws JMSException {
        try (QueueBrowser browser = plain.createBrowser((Queue) destination(), request.get("selector"))) {
            for (Enumeration<?> messages = browser.getEnumeration(); messages.hasMoreElements(); ) {
                describe((Message) messages.nextElement());
            }
        }
    }

    /** Answers with what the listeners have heard and nobody has asked for. */
    private void closeConsumers() throws JMSException {
        while (!sessions.isEmpty()) {
            sessions.remove(0).close();
        }
        while (!heard.isEmpty()) {
            describe(heard.remove());
        }
    }

    private static void describe(Message message) throws JMSException {
        if (message == null) {
            return;
        }
        Map<String, Object> fields = new HashMap<>();
        for (Enumeration<?> names = message.getPropertyNames(); names.hasMoreElements(); ) {
            String name = (String) names.nextElement();
            fields.put(name, message.getObjectProperty(name));
        }
        fields.put("JMSMessageID", message.getJMSMessageID());
        fields.put("JMSExpiration", message.getJMSExpiration());
        fields.put("JMSDeliveryMode", message.getJMSDeliveryMode());
        fields.put("type", message instanceof TextMessage ? "text" : "bytes");
        fields.put("body", message instanceof TextMessage text ? text.getText() : new String(message.getBody(byte[].class), UTF_8));
        answer(fields);
    }

    private static void answer(Map<String, Object> fields) {
        StringJoiner line = new StringJoiner("&");
        fields.forEach((name, value) -> line.add(name + "=" + URLEncoder.encode(String.valueOf(value), UTF_8)));
        System.out.println(line);
    }
}
