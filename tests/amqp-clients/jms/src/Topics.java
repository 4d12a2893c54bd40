import static org.junit.jupiter.api.Assertions.*;

import jakarta.jms.*;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Subscriptions: plain, durable and shared. */
class Topics extends Cases {
    private Connection identified() throws JMSException {
        return connect("jms.clientID=" + name);
    }

    private MessageConsumer share(Session on, boolean durable) throws JMSException {
        return durable ? on.createSharedDurableConsumer(topic, name) : on.createSharedConsumer(topic, name);
    }

    @Test
    void eachSubscriberGetsWhatIsPublishedWhileItExists() throws Exception {
        Node.ferrymq("pub", name, "retained", "--retain");
        MessageConsumer first = session.createConsumer(topic);
        send(session, topic, "a");
        MessageConsumer second = session.createConsumer(topic);
        send(session, topic, "b");
        expectOnly(first, "a", "b");
        expectOnly(second, "b");
    }

    @Test
    void aSubscriptionHasASelectorAndWildcards() throws Exception {
        MessageConsumer consumer = session.createConsumer(session.createTopic(name + "/#"), "JMSPriority > 4");
        Topic below = session.createTopic("topic://" + name + "/eu");
        send(session, below, "normal");
        session.createProducer(below).send(session.createTextMessage("urgent"), DeliveryMode.PERSISTENT, 9, 0);
        expectOnly(consumer, "urgent");
    }

    @Test
    void aSubscriptionTakesASelectorOf300Terms() throws Exception {
        String selector = ("JMSCorrelationID = '" + "x".repeat(50) + "' OR ").repeat(299) + "JMSPriority = 4";
        MessageConsumer consumer = session.createConsumer(topic, selector);
        send(session, topic, "selected");
        expectOnly(consumer, "selected");
    }

    @Test
    void noLocalSkipsTheSubscribersOwnConnection() throws Exception {
        MessageConsumer consumer = session.createConsumer(topic, null, true);
        send(connection.createSession(), topic, "own");
        send(connect().createSession(), topic, "other");
        expectOnly(consumer, "other");
    }

    @Test
    void durableNoLocalSkipsEveryConnectionWithTheClientId() throws Exception {
        try (Connection earlier = identified()) {
            earlier.createSession().createDurableSubscriber(topic, "sub", null, true);
        }
        Session later = identified().createSession();
        send(later, topic, "own");
        send(session, topic, "other");
        expectOnly(later.createDurableSubscriber(topic, "sub", null, true), "other");
    }

    @Test
    void aDurableSubscriptionCollectsMessagesUntilItIsUnsubscribed() throws Exception {
        try (Connection earlier = identified()) {
            earlier.createSession().createDurableSubscriber(topic, "sub");
        }
        assertEquals(name, Node.attribute("DISPLAY SUB('" + name + ":sub') TOPICSTR", "TOPICSTR"));
        send(session, topic, "a");
        Session later = identified().createSession();
        try (MessageConsumer consumer = later.createDurableSubscriber(topic, "sub")) {
            expectOnly(consumer, "a");
        }
        send(session, topic, "unread");
        later.unsubscribe("sub");
        assertThrows(InvalidDestinationException.class, () -> later.unsubscribe("sub"));
        expectOnly(later.createDurableSubscriber(topic, "sub"));
    }

    @Test
    void anotherTopicOrSelectorReplacesAnUnusedDurableSubscription() throws Exception {
        Session owner = identified().createSession();
        Topic other = session.createTopic(name + "/other");
        owner.createDurableSubscriber(topic, "sub").close();
        send(session, topic, "old topic");
        owner.createDurableSubscriber(other, "sub").close();
        send(session, other, "old selector");
        MessageConsumer consumer = owner.createDurableSubscriber(other, "sub", "JMSPriority = 4", false);
        send(session, topic, "old topic");
        send(session, other, "new");
        expectOnly(consumer, "new");
    }

    @ParameterizedTest(name = "durable {0}, client id {1}")
    @CsvSource({"false,false", "false,true", "true,false", "true,true"})
    void aSharedSubscriptionDeliversEachMessageOnce(boolean durable, boolean hasClientId) throws Exception {
        Connection first = hasClientId ? identified() : connect();
        BlockingQueue<Message> received = new LinkedBlockingQueue<>();
        List<MessageConsumer> consumers = new ArrayList<>();
        for (Connection member : List.of(first, hasClientId ? first : connect())) {
            MessageConsumer consumer = share(member.createSession(), durable);
            consumer.setMessageListener(received::add);
            consumers.add(consumer);
        }
        List<String> texts = List.of("a", "b", "c", "d");
        send(session, topic, texts.toArray(String[]::new));
        List<String> arrived = new ArrayList<>();
        while (arrived.size() < texts.size()) {
            arrived.add(received.poll(Node.PATIENCE, TimeUnit.MILLISECONDS).getBody(String.class));
        }
        assertEquals(texts, arrived.stream().sorted().toList());

        consumers.get(0).close();
        send(session, topic, "one left");
        assertEquals("one left", received.poll(Node.PATIENCE, TimeUnit.MILLISECONDS).getBody(String.class));
        consumers.get(1).close();
        assertEquals(List.of(), List.copyOf(received));
        send(session, topic, "none left");
        expectOnly(share(first.createSession(), durable), durable ? new String[] {"none left"} : new String[0]);
    }

    @Test
    void aSharedSubscriptionInUseIsNeitherChangedNorRemoved() throws Exception {
        MessageConsumer consumer = share(session, true);
        Session other = connect().createSession();
        assertThrows(JMSException.class, () -> other.createSharedDurableConsumer(topic, name, "JMSPriority = 9"));
        assertThrows(JMSException.class, () -> other.unsubscribe(name));
        send(session, topic, "a");
        expectOnly(consumer, "a");
        consumer.close();
        other.unsubscribe(name);
        send(session, topic, "b");
        expectOnly(share(session, true));
    }

    @Test
    void theJmsModelQueueGivesSubscriptionsTheirBackoutSettings() throws Exception {
        Node.mqsc("ALTER QMODEL(SYSTEM.JMS.MODEL.QUEUE) BOTHRESH(2) BOQNAME(" + name + ")");
        Session failing = identified().createSession(Session.SESSION_TRANSACTED);
        List<MessageConsumer> consumers = List.of(failing.createConsumer(topic), failing.createDurableSubscriber(topic, "sub"));
        Node.mqsc("ALTER QMODEL(SYSTEM.JMS.MODEL.QUEUE) BOTHRESH(0) BOQNAME(' ')");
        send(session, topic, "poison");
        for (MessageConsumer consumer : consumers) {
            for (int attempt = 1; attempt <= 2; attempt++) {
                expect(consumer, "poison", attempt);
                failing.rollback();
            }
            expectOnly(consumer);
            expectOnly(queue, "poison");
        }
    }
}
