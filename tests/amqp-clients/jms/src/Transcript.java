import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** What a generated program did and saw. Ids, times and names differ between runs, so they are compared with those that were sent. */
final class Transcript {
    private static final String RECEIVED = "  message ";

    private final List<String> lines = new ArrayList<>();
    private final List<Message> sent = new ArrayList<>();

    List<String> lines() {
        return lines;
    }

    void add(String line) {
        lines.add(line);
    }

    boolean hasMessageAt(int line) {
        return line < lines.size() && lines.get(line).startsWith(RECEIVED);
    }

    /** The first line that differs, or -1. */
    int mismatch(Transcript other) {
        return Arrays.mismatch(lines.toArray(), other.lines.toArray());
    }

    /** Numbers a message that is about to be sent. */
    void register(Message message) throws JMSException {
        message.setIntProperty("number", sent.size());
        sent.add(message);
    }

    void received(Message message) throws JMSException {
        describe(message, "redelivered=" + message.getJMSRedelivered() + " count=" + message.getIntProperty("JMSXDeliveryCount"));
    }

    /** Listed difference: a browser on Artemis shows one delivery less. */
    void browsed(Message message) throws JMSException {
        describe(message, "browsed");
    }

    private void describe(Message message, String delivery) throws JMSException {
        int number = message.getIntProperty("number");
        Message original = sent.get(number);
        Map<String, String> properties = GeneratedMessages.properties(message);
        properties.remove("JMSXDeliveryCount");
        Map<String, Object> changed = variableHeaders(message);
        variableHeaders(original).forEach(changed::remove);
        add(RECEIVED + number + " " + delivery + " " + headers(message) + " " + properties + " "
                + GeneratedMessages.body(message) + " changed=" + changed);
    }

    static String headers(Message message) throws JMSException {
        return "priority=" + message.getJMSPriority() + " mode=" + message.getJMSDeliveryMode() + " type=" + message.getJMSType()
                + " correlation=" + message.getJMSCorrelationID();
    }

    private static Map<String, Object> variableHeaders(Message message) throws JMSException {
        return new HashMap<>(Map.of(
                "id", String.valueOf(message.getJMSMessageID()),
                "timestamp", message.getJMSTimestamp(),
                "expiration", message.getJMSExpiration(),
                "deliveryTime", message.getJMSTimestamp() == 0 ? 0 : message.getJMSDeliveryTime(),
                "destination", message.getJMSDestination(),
                "replyTo", Objects.requireNonNullElse(message.getJMSReplyTo(), "none")));
    }
}
