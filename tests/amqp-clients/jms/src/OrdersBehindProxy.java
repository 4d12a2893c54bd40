import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import org.apache.qpid.jms.JmsConnectionFactory;

/** What the gRPC examples do, with stock Qpid JMS; see tests/console/test_one_address.py. Arguments: send or work, an address, a queue. */
final class OrdersBehindProxy {
    private OrdersBehindProxy() {}

    public static void main(String[] arguments) throws JMSException {
        String url = "failover:(amqps://" + arguments[1] + ")?failover.nested.amqp.vhost=PAY&failover.maxReconnectDelay=500";
        try (Connection connection = new JmsConnectionFactory(url).createConnection()) {
            connection.start();
            if ("send".equals(arguments[0])) {
                send(connection.createSession(Session.AUTO_ACKNOWLEDGE), arguments[2]);
            } else {
                work(connection.createSession(Session.SESSION_TRANSACTED), arguments[2]);
            }
        }
    }

    private static void send(Session session, String queue) throws JMSException {
        MessageProducer orders = session.createProducer(session.createQueue(queue));
        for (String order = IO.readln(); order != null; order = IO.readln()) {
            Message message = session.createTextMessage(order);
            message.setJMSReplyTo(session.createQueue("SHIPMENTS"));
            orders.send(message);
            IO.println("sent " + order);
        }
    }

    private static void work(Session session, String queue) throws JMSException {
        MessageConsumer orders = session.createConsumer(session.createQueue(queue));
        MessageProducer replies = session.createProducer(session.createQueue("SHIPMENTS"));
        for (Message message = orders.receive(); message != null; message = orders.receive()) {
            String order = message.getBody(String.class);
            replies.send(session.createTextMessage("shipped " + order));
            try {
                session.commit();
                IO.println("shipped " + order);
            } catch (TransactionRolledBackException unanswered) {
                // Qpid JMS also says this of a commit whose answer was lost.
                IO.println("unsure " + order);
            }
        }
    }
}
