package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsMessageConsumer;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.util.MessageQueue;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The two members of Qpid JMS that the library needs and a subclass cannot reach. */
final class QpidInternals {
    private static final Logger LOG = LoggerFactory.getLogger(QpidInternals.class);
    /** As in the POMs of the two variants. */
    private static final String TESTED = JMSException.class.getName().startsWith("javax") ? "1.17.0" : "2.11.0";
    private static final Set<String> SEEN = ConcurrentHashMap.newKeySet();
    private static final Method CONNECT;
    private static final Field BUFFER;

    static {
        try {
            CONNECT = JmsConnection.class.getDeclaredMethod("connect");
            BUFFER = JmsMessageConsumer.class.getDeclaredField("messageQueue");
            AccessibleObject.setAccessible(new AccessibleObject[] {CONNECT, BUFFER}, true);
        } catch (ReflectiveOperationException missing) {
            throw otherVersion(missing);
        }
    }

    private QpidInternals() {}

    /** Another version may have both members and still behave differently. */
    static void checkVersion(String version) {
        if (!TESTED.equals(version) && SEEN.add(version)) {
            LOG.warn("Qpid JMS is version {}, but failover and transactions are tested only with {}; let ferrymq-jms choose the version", version, TESTED);
        }
    }

    static void connect(JmsConnection connection) throws JMSException {
        try {
            CONNECT.invoke(connection);
        } catch (ReflectiveOperationException failure) {
            throw JmsExceptionSupport.create(failure);
        }
    }

    /** Drops the messages that a consumer has prefetched. */
    static void clearBuffer(JmsConsumerInfo consumer) {
        try {
            ((MessageQueue) BUFFER.get(consumer.getDispatcher())).clear();
        } catch (IllegalAccessException refused) {
            throw otherVersion(refused);
        }
    }

    private static LinkageError otherVersion(Exception cause) {
        return new LinkageError("this version of Qpid JMS is not supported; use the one that ferrymq-jms depends on", cause);
    }
}
