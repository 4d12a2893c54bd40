import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.*;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.Test;

/** Two queue managers with a channel in each direction. OUT on QM1 leads to IN on QM2, and ROUND.TRIP through QM2 to BACK on QM1. */
class RemoteQueues extends Cases {
    @Test
    void everyBodyTypeHeaderAndPropertySurvivesAChannel() throws Exception {
        var samples = Messages.sendSamples(session, session.createQueue("ROUND.TRIP"));
        Messages.expectSamples(samples, session.createConsumer(session.createQueue("BACK")));
    }

    @Test
    void aReplyFindsATemporaryQueueOnAnotherQueueManager() throws Exception {
        Message request = session.createTextMessage("ping");
        request.setJMSReplyTo(session.createTemporaryQueue());
        session.createProducer(session.createQueue("OUT")).send(request);
        try (JMSContext server = new JmsConnectionFactory(System.getenv("QM2_AMQP_URL")).createContext()) {
            Message received = server.createConsumer(server.createQueue("IN")).receive(Node.PATIENCE);
            server.createProducer().setJMSCorrelationID(received.getJMSMessageID()).send(received.getJMSReplyTo(), "pong");
        }
        Message reply = expect(session.createConsumer(request.getJMSReplyTo()), "pong", 1);
        assertEquals(request.getJMSMessageID(), reply.getJMSCorrelationID());
    }
}
