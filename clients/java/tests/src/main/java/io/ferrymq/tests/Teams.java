package io.ferrymq.tests;

import static io.ferrymq.tests.Site.mqsc;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Two teams on a closed cluster. */
class Teams {
    @BeforeAll
    static void addTeams() throws Exception {
        Site.harness("expect", "AMQ8077W");
        for (String team : List.of("pay", "risk")) {
            Site.ferrymq("team", "add", team);
            Site.ferrymq("cert", "client", "CN=" + team + ",OU=Applications,OU=" + team + ",O=FerryMQ", "--dir", "certs", "--out", "certs/" + team);
        }
    }

    private static Connection connect(String team, String queueManager) throws JMSException {
        FerryXAConnectionFactory factory = Site.factory(Site.CCDT, queueManager);
        factory.setCert(Site.certificate(team + ".crt").toString());
        factory.setKey(Site.certificate(team + ".key").toString());
        Connection connection = factory.createConnection();
        connection.start();
        return connection;
    }

    private static void refused(Executable call) {
        Throwable failure = assertThrows(JMSException.class, call);
        StringBuilder causes = new StringBuilder();
        for (; failure != null; failure = failure.getCause()) {
            causes.append(failure);
        }
        assertTrue(causes.indexOf("2035") >= 0, causes::toString);
    }

    @Test
    void aRequestAndItsReplyNeedOneGrant() throws Exception {
        mqsc("DEFINE QLOCAL(RISK.CHECKS)");
        try (Connection pay = connect("pay", "QM1"); Connection risk = connect("risk", "QM1")) {
            Session asking = pay.createSession();
            Session answering = risk.createSession();
            Message request = asking.createTextMessage("order 1");
            request.setJMSReplyTo(asking.createTemporaryQueue());
            Executable send = () -> asking.createProducer(asking.createQueue("RISK.CHECKS")).send(request);
            refused(send);
            mqsc("SET AUTHREC PROFILE(RISK.CHECKS) OBJTYPE(QUEUE) GROUP('pay') AUTHADD(PUT)");
            asking.createProducer(asking.createQueue("RISK.CHECKS")).send(request);

            Message received = answering.createConsumer(answering.createQueue("RISK.CHECKS")).receive(Site.PATIENCE);
            answering.createProducer(received.getJMSReplyTo()).send(answering.createTextMessage("approved"));
            assertEquals("approved", Site.text(asking.createConsumer(request.getJMSReplyTo()).receive(Site.PATIENCE)));
            refused(() -> asking.createConsumer(asking.createQueue("RISK.CHECKS")));
            refused(() -> asking.createConsumer(asking.createTopic("risk/#")));
        }
    }

    @Test
    void aRevocationStopsConsumersSubscribersAndProducers() throws Exception {
        String queue = "SET AUTHREC PROFILE(PAY.SHARED) OBJTYPE(QUEUE) GROUP('risk') ";
        String topic = "SET AUTHREC PROFILE(PAY) OBJTYPE(TOPIC) GROUP('risk') ";
        mqsc("DEFINE QLOCAL(PAY.SHARED);" + queue + "AUTHADD(GET,PUT);" + topic + "AUTHADD(SUB)");
        try (Connection pay = connect("pay", "QM1"); Connection risk = connect("risk", "QM1")) {
            Session owner = pay.createSession();
            Session guest = risk.createSession();
            MessageConsumer consumer = guest.createConsumer(guest.createQueue("PAY.SHARED"));
            MessageConsumer subscriber = guest.createConsumer(guest.createTopic("pay/events"));
            MessageProducer producer = guest.createProducer(guest.createQueue("PAY.SHARED"));

            mqsc(queue + "AUTHRMV(ALL);" + topic + "AUTHRMV(ALL)");
            owner.createProducer(owner.createQueue("PAY.SHARED")).send(owner.createTextMessage("secret"));
            owner.createProducer(owner.createTopic("pay/events")).send(owner.createTextMessage("secret"));
            refused(() -> consumer.receive(Site.PATIENCE));
            refused(() -> subscriber.receive(Site.PATIENCE));
            refused(() -> producer.send(guest.createTextMessage("refused")));

            mqsc(queue + "AUTHADD(PUT)");
            producer.send(guest.createTextMessage("allowed"));
            MessageConsumer reader = owner.createConsumer(owner.createQueue("PAY.SHARED"));
            assertEquals("secret", Site.text(reader.receive(Site.PATIENCE)));
            assertEquals("allowed", Site.text(reader.receive(Site.PATIENCE)));
        }
    }
}
