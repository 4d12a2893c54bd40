import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Random messages, and their contents as text. */
final class GeneratedMessages {
    static final List<String> TEXTS = List.of("red", "green", "Red", "", "red ", "it's", "50%_off", "grün €", "7");
    static final List<String> CORRELATION_IDS =
            List.of("order-17", "order-18", "ID:other:1", "ID:AMQP_ULONG:7", "ID:AMQP_BINARY:0102", "an id that is longer than 24 bytes");
    private static final List<Object> NUMBERS = List.of((byte) 1, (short) 2, -3, 0, 2, 7, 3L, 5_000_000_000L, 2.5f, 2.0, -0.5);
    static final List<String> TEXT_PROPERTIES = List.of("colour", "Colour", "$name_1");
    private static final List<String> NUMBER_PROPERTIES = List.of("size", "weight");

    private final Dice dice;

    GeneratedMessages(Dice dice) {
        this.dice = dice;
    }

    Message message(Session session, boolean mayBeLong) throws JMSException {
        Message message = withBody(session, mayBeLong);
        for (String name : TEXT_PROPERTIES) {
            setSometimes(message, name, dice.oneIn(12) ? null : dice.among(TEXTS));
        }
        for (String name : NUMBER_PROPERTIES) {
            setSometimes(message, name, dice.among(NUMBERS));
        }
        setSometimes(message, "urgent", dice.oneIn(2));
        setSometimes(message, "anything", value());
        if (dice.oneIn(4)) {
            message.setStringProperty("JMSXAppID", dice.of("app", "billing"));
        }
        message.setJMSType(dice.oneIn(2) ? null : dice.among(TEXTS));
        message.setJMSCorrelationID(dice.oneIn(3) ? null : dice.among(CORRELATION_IDS));
        return message;
    }

    private void setSometimes(Message message, String name, Object value) throws JMSException {
        if (!dice.oneIn(4)) {
            message.setObjectProperty(name, value);
        }
    }

    private Object value() {
        return dice.of(dice.among(TEXTS), dice.among(NUMBERS), dice.oneIn(2));
    }

    private Message withBody(Session session, boolean mayBeLong) throws JMSException {
        // A few bodies span several frames.
        String text = dice.among(TEXTS).repeat(dice.oneIn(100) && mayBeLong ? 70_000 : 1);
        return switch (dice.below(7)) {
            case 0 -> session.createMessage();
            case 1 -> session.createObjectMessage(dice.oneIn(5) ? null : text);
            case 2 -> {
                BytesMessage bytes = session.createBytesMessage();
                bytes.writeBytes(text.getBytes(UTF_8));
                yield bytes;
            }
            case 3 -> {
                MapMessage map = session.createMapMessage();
                for (int left = dice.below(4); left > 0; left--) {
                    map.setObject("key " + left, dice.of(value(), text.getBytes(UTF_8), 'c', null));
                }
                yield map;
            }
            case 4 -> {
                StreamMessage stream = session.createStreamMessage();
                for (int left = dice.below(4); left > 0; left--) {
                    stream.writeObject(dice.of(value(), text.getBytes(UTF_8), 'c', null));
                }
                yield stream;
            }
            default -> session.createTextMessage(dice.oneIn(8) ? null : text);
        };
    }

    static Map<String, String> properties(Message message) throws JMSException {
        Map<String, String> properties = new TreeMap<>();
        for (Enumeration<?> names = message.getPropertyNames(); names.hasMoreElements(); ) {
            String name = (String) names.nextElement();
            properties.put(name, typed(message.getObjectProperty(name)));
        }
        return properties;
    }

    /** The class and body of a received message. */
    static String body(Message message) throws JMSException {
        List<String> values = new ArrayList<>();
        if (message instanceof StreamMessage stream) {
            try {
                while (true) {
                    values.add(typed(stream.readObject()));
                }
            } catch (MessageEOFException end) {
                stream.reset();
            }
        } else if (message.getBody(Object.class) instanceof Map<?, ?> map) {
            map.forEach((key, value) -> values.add(key + "=" + typed(value)));
        } else {
            values.add(typed(message.getBody(Object.class)));
        }
        return message.getClass().getSimpleName() + values;
    }

    private static String typed(Object value) {
        String text = value instanceof byte[] bytes ? Arrays.toString(bytes) : String.valueOf(value);
        return value == null ? text : value.getClass().getSimpleName() + ":" + (text.length() > 40 ? "hash " + text.hashCode() : text);
    }
}
