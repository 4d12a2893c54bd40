package io.ferrymq.bridge;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageFormatException;
import jakarta.jms.ObjectMessage;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.NoSuchElementException;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import java.util.zip.InflaterInputStream;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.amqp.messaging.Data;

/**
 * What JMS hides of the messages of Qpid JMS, ActiveMQ Classic and Artemis. The bridge has none of the applications' classes, so it must
 * copy an object as bytes.
 */
final class Internals {
    private static final String CLASSIC = "org.apache.activemq.command.ActiveMQObjectMessage";
    private static final String ARTEMIS = "org.apache.activemq.artemis.jms.client.ActiveMQObjectMessage";

    private Internals() {}

    /** With another provider, the object is deserialized. */
    static void copyObject(ObjectMessage from, ObjectMessage to) throws JMSException {
        try {
            byte[] serialized = read(from);
            if (serialized.length == 0 || !write(to, serialized)) {
                to.setObject(from.getObject());
            }
        } catch (ReflectiveOperationException | IOException | NoSuchElementException failure) {
            throw (JMSException) new MessageFormatException("cannot copy the object: " + failure).initCause(failure);
        }
    }

    private static byte[] read(ObjectMessage message) throws ReflectiveOperationException, IOException {
        if (message instanceof JmsMessage qpid && get(qpid.getFacade(), "body") instanceof Data data && data.getValue() instanceof Binary bytes) {
            return Arrays.copyOfRange(bytes.getArray(), bytes.getArrayOffset(), bytes.getArrayOffset() + bytes.getLength());
        }
        if (is(message, CLASSIC) && get(message, "content") instanceof Object content) {
            InputStream stored = new ByteArrayInputStream((byte[]) get(content, "data"), (int) get(content, "offset"), (int) get(content, "length"));
            try (InputStream input = (boolean) get(message, "compressed") ? new InflaterInputStream(stored) : stored) {
                return input.readAllBytes();
            }
        }
        return is(message, ARTEMIS) && get(message, "data") instanceof byte[] data ? data : new byte[0];
    }

    private static boolean write(ObjectMessage message, byte[] serialized) throws ReflectiveOperationException {
        if (message instanceof JmsMessage qpid) {
            return set(qpid.getFacade(), "body", new Data(new Binary(serialized)));
        }
        if (is(message, CLASSIC)) {
            return set(message, "content", field(message, "content").orElseThrow().getType().getConstructor(byte[].class).newInstance(serialized));
        }
        return is(message, ARTEMIS) && set(message, "data", serialized);
    }

    /** Lets a received message take another property. JMS allows that only after clearing all, and may refuse some of them again. */
    static boolean unlockProperties(Message message) throws IllegalAccessException {
        return set(message, "readOnlyProperties", false) || set(message, "propertiesReadOnly", false);
    }

    private static boolean is(Message message, String type) {
        return type.equals(message.getClass().getName());
    }

    private static Object get(Object owner, String name) throws IllegalAccessException {
        return field(owner, name).orElseThrow().get(owner);
    }

    private static boolean set(Object owner, String name, Object value) throws IllegalAccessException {
        Optional<Field> field = field(owner, name);
        if (field.isPresent()) {
            field.get().set(owner, value);
        }
        return field.isPresent();
    }

    private static Optional<Field> field(Object owner, String name) {
        return Stream.<Class<?>>iterate(owner.getClass(), Objects::nonNull, Class::getSuperclass).flatMap(type -> Stream.of(type.getDeclaredFields()))
                .filter(field -> name.equals(field.getName()) && field.trySetAccessible()).findFirst();
    }
}
