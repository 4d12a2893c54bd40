import jakarta.jms.Connection;
import jakarta.jms.Session;

/** Receives a message in a transaction, prints "ready", then waits to be killed. */
final class Crasher {
    private Crasher() {}

    public static void main(String[] queues) throws Exception {
        try (Connection connection = Node.connect()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            Cases.receive(session.createConsumer(session.createQueue(queues[0])));
            // After a round trip the server knows that the application has the message.
            connection.createSession();
            System.out.println("ready");
            System.in.read();
        }
    }
}
