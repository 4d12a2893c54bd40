package io.ferrymq.bridge;

import jakarta.jms.BytesMessage;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageEOFException;
import jakarta.jms.MessageFormatException;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TextMessage;
import java.util.Collections;
import java.util.Enumeration;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.proton.amqp.Binary;

/**
 * Makes the target's copy of a message. A provider's own conversion would deserialize objects, and end a stream at its first null.
 *
 * @param replyQueues for a reply queue at the source, the queue at the target that stands for it
 */
record Copier(Map<String, String> replyQueues) {
    /** The target gives the message a new id, so the old one travels as a property, and as the correlation id of a request that has none. */
    Message copy(Message message, Session target) throws JMSException {
        Message copy = withBody(message, target);
        Map<String, Object> properties = properties(message);
        // The others of these prefixes are what the source has recorded for itself.
        properties.keySet().removeIf(name -> name.matches("JMS(_|X(?!Group)).*"));
        properties.putIfAbsent("OriginalMessageID", message.getJMSMessageID());
        for (Map.Entry<String, Object> property : properties.entrySet()) {
            if (copy instanceof JmsMessage qpid && property.getValue() instanceof byte[] bytes) {
                qpid.getFacade().setProperty(property.getKey(), new Binary(bytes));
            } else {
                copy.setObjectProperty(property.getKey(), property.getValue());
            }
        }
        copy.setJMSType(message.getJMSType());
        copy.setJMSCorrelationID(message.getJMSCorrelationID());
        if (message.getJMSReplyTo() != null) {
            String replyQueue = message.getJMSReplyTo() instanceof Queue queue ? replyQueues.get(queue.getQueueName()) : null;
            if (replyQueue == null) {
                throw new MessageFormatException("no route has its reply destination " + message.getJMSReplyTo() + "; add one, unless that is temporary or a topic");
            }
            copy.setJMSReplyTo(target.createQueue(replyQueue));
            if (message.getJMSCorrelationID() == null) {
                copy.setJMSCorrelationID(message.getJMSMessageID());
            }
        }
        return copy;
    }

    static Map<String, Object> properties(Message message) throws JMSException {
        Map<String, Object> properties = new LinkedHashMap<>();
        for (Object name : Collections.list((Enumeration<?>) message.getPropertyNames())) {
            properties.put((String) name, message.getObjectProperty((String) name));
        }
        return properties;
    }

    private static Message withBody(Message message, Session target) throws JMSException {
        switch (message) {
            case TextMessage text -> {
                return target.createTextMessage(text.getText());
            }
            case BytesMessage bytes -> {
                byte[] body = new byte[Math.toIntExact(bytes.getBodyLength())];
                bytes.readBytes(body);
                BytesMessage copy = target.createBytesMessage();
                copy.writeBytes(body);
                return copy;
            }
            case MapMessage map -> {
                MapMessage copy = target.createMapMessage();
                for (Object name : Collections.list((Enumeration<?>) map.getMapNames())) {
                    copy.setObject((String) name, map.getObject((String) name));
                }
                return copy;
            }
            case StreamMessage stream -> {
                return copyStream(stream, target.createStreamMessage());
            }
            case ObjectMessage object -> {
                ObjectMessage copy = target.createObjectMessage();
                Internals.copyObject(object, copy);
                return copy;
            }
            default -> {
                if (message.getClass().getSimpleName().contains("Blob")) {
                    throw new MessageFormatException("the data of a blob message is outside the broker; send it again as a BytesMessage");
                }
                return target.createMessage();
            }
        }
    }

    private static Message copyStream(StreamMessage stream, StreamMessage copy) throws JMSException {
        try {
            while (true) {
                copy.writeObject(stream.readObject());
            }
        } catch (MessageEOFException end) {
            return copy;
        }
    }
}
