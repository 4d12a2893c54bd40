import jakarta.jms.Connection;
import jakarta.jms.Session;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionListener;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;

/** An application that prefetches messages and never receives them. As a program it prints "ready", then waits to be killed. */
final class Prefetcher {
    private Prefetcher() {}

    /** Reports each delivery that enters a buffer of the client. */
    static void observe(Connection connection, Consumer<JmsInboundMessageDispatch> observer) {
        InvocationHandler handler = (proxy, method, arguments) -> {
            if (arguments != null && arguments[0] instanceof JmsInboundMessageDispatch message) {
                observer.accept(message);
            }
            return null;
        };
        Class<?>[] listener = {JmsConnectionListener.class};
        ((JmsConnection) connection).addConnectionListener(
                (JmsConnectionListener) Proxy.newProxyInstance(listener[0].getClassLoader(), listener, handler));
    }

    /** Creates a consumer for each queue, and returns when each has prefetched a message. */
    static void prefetch(Connection connection, Session session, String... queues) throws Exception {
        Set<Object> consumers = ConcurrentHashMap.newKeySet();
        observe(connection, message -> consumers.add(message.getConsumerId()));
        for (String queue : queues) {
            session.createConsumer(session.createQueue(queue));
        }
        Node.eventually(queues.length, consumers::size);
    }

    public static void main(String[] queues) throws Exception {
        try (Connection connection = Node.connect()) {
            prefetch(connection, connection.createSession(), queues);
            System.out.println("ready");
            System.in.read();
        }
    }
}
