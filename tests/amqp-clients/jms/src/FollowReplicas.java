import jakarta.jms.Connection;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.Scanner;

/**
 * Sends each line of its input to queue Q over one connection, and echoes it once it is stored.
 * The line "new" instead makes a new producer, without timestamps.
 */
final class FollowReplicas {
    private FollowReplicas() {}

    public static void main(String[] arguments) throws Exception {
        try (Connection connection = Node.connect(); Scanner input = new Scanner(System.in)) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageProducer producer = session.createProducer(session.createQueue("Q"));
            while (input.hasNextLine()) {
                String line = input.nextLine();
                if ("new".equals(line)) {
                    producer = session.createProducer(session.createQueue("Q"));
                    producer.setDisableMessageTimestamp(true);
                } else {
                    producer.send(session.createTextMessage(line));
                }
                System.out.println(line);
            }
        }
    }
}
