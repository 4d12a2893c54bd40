import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.*;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.Test;

/** Three members, each on its own node, behind the exported URL of their group. */
class UniformCluster extends Cases {
    private static final String[] URL = System.getenv("AMQP_URL").split("[()]");
    private static final List<String> NODES = List.of(URL[1].split(","));
    private volatile boolean dropsAnswers;

    private static Connection started(String url) throws JMSException {
        Connection opened = new JmsConnectionFactory(url).createConnection();
        opened.start();
        return opened;
    }

    /** A connection to the group that tries this address first. */
    private static Connection through(String first, String options) throws JMSException {
        return started("failover:(" + first + "," + URL[1] + ")" + URL[2].replace("randomize=true", "randomize=false") + options);
    }

    private static Connection member(int index, String options) throws JMSException {
        return started(NODES.get(index) + "?amqp.vhost=QM" + (index + 1) + options);
    }

    private static int indexOf(Connection connected) {
        return NODES.indexOf(((JmsConnection) connected).getConnectedURI().toString().split("[?]")[0]);
    }

    private static <T> FutureTask<T> inBackground(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        Thread thread = new Thread(task);
        thread.setDaemon(true);
        thread.start();
        return task;
    }

    private List<String> depths() throws Exception {
        List<String> depths = new ArrayList<>();
        for (String qmgr : List.of("QM1", "QM2", "QM3")) {
            String shown = Node.ferrymq("mqsc", qmgr, "-e", "DISPLAY QLOCAL(" + name + ") CURDEPTH");
            depths.add(shown.replaceAll("(?s).*CURDEPTH\\((\\d+).*", "$1"));
        }
        return depths;
    }

    @Test
    void connectionsSpreadOverTheMembers() throws Exception {
        Set<Integer> used = new HashSet<>();
        for (int count = 0; count < 100 && used.size() < NODES.size(); count++) {
            used.add(indexOf(connect()));
        }
        assertEquals(Set.of(0, 1, 2), used);
    }

    @Test
    void aReplyFromAnotherMemberReachesOnlyItsRequester() throws Exception {
        try (Connection first = through(NODES.get(0), ""); Connection second = through(NODES.get(1), "")) {
            Session asker = first.createSession();
            Session other = second.createSession();
            Queue replies = asker.createTemporaryQueue();
            MessageConsumer stranger = other.createConsumer(other.createTemporaryQueue());
            TemporaryQueue ended = asker.createTemporaryQueue();
            Queue late = other.createQueue(ended.getQueueName());
            ended.delete();
            send(other, late, "late");
            send(other, replies, "reply");
            expectOnly(asker.createConsumer(replies), "reply");
            expectOnly(stranger);
            assertEquals("0", Node.attribute("DISPLAY QLOCAL(DEAD.LETTER.QUEUE) CURDEPTH", "CURDEPTH"));
        }
    }

    @Test
    void aClientIdAndItsSubscriptionAreOneInTheCluster() throws Exception {
        String id = "&jms.clientID=billing";
        try (Connection first = member(0, id)) {
            first.createSession().createDurableSubscriber(topic, "bills");
            assertThrows(InvalidClientIDException.class, () -> member(1, id).close());
        }
        send(session, topic, "a", "b");
        try (Connection again = through(NODES.get(1), id)) {
            expectOnly(again.createSession().createDurableSubscriber(topic, "bills"), "a", "b");
        }
        // Without a virtual host, as earlier releases exported it.
        send(session, topic, "c");
        try (Connection again = started("failover:(" + NODES.get(2) + "," + URL[1] + ")?" + id.substring(1))) {
            expectOnly(again.createSession().createDurableSubscriber(topic, "bills"), "c");
        }
    }

    @Test
    void aRelayedClientIsJudgedByItsMember() throws Exception {
        String id = "&jms.clientID=billing" + name;
        try (Connection first = through(NODES.get(0), id)) {
            String other = NODES.get((indexOf(first) + 1) % NODES.size()) + "?amqp.vhost=*UNIFORM" + id;
            Callable<String> refusal = () -> assertThrows(JMSException.class, () -> started(other)).getMessage();
            Node.eventually(true, () -> refusal.call().contains("has the client id"));
            String record = "SET AUTHREC OBJTYPE(QMGR) GROUP('Applications') ";
            Node.mqsc(record + "AUTHRMV(CONNECT)");
            try {
                Node.eventually(true, () -> refusal.call().startsWith("2035"));
            } finally {
                for (String qmgr : List.of("QM1", "QM2", "QM3")) {
                    Node.ferrymq("mqsc", qmgr, "-e", record + "AUTHADD(CONNECT)");
                }
            }
        }
    }

    @Test
    void aSharedSubscriptionIsJoinedThroughAnyMemberUnlessThatLosesSomething() throws Exception {
        String pulls = "&jms.prefetchPolicy.all=0";
        try (Connection first = member(0, pulls); Connection second = through(NODES.get(1), pulls)) {
            MessageConsumer one = first.createSession().createSharedDurableConsumer(topic, name);
            Session joining = second.createSession();
            TemporaryQueue temporary = joining.createTemporaryQueue();
            String refusal = assertThrows(JMSException.class, () -> joining.createSharedDurableConsumer(topic, name)).getMessage();
            assertTrue(refusal.contains("QM1") && refusal.contains("temporary"), refusal);
            temporary.delete();
            MessageConsumer two = joining.createSharedDurableConsumer(topic, name);
            send(session, topic, "a", "b");
            expect(one, "a", 1);
            expectOnly(two, "b");
            expectOnly(one);
        }
    }

    @Test
    void aSendWhoseAnswerIsLostIsStoredOnce() throws Exception {
        URI node = URI.create(NODES.get(2));
        try (ServerSocket relay = new ServerSocket(0, 1, InetAddress.getByName(node.getHost()))) {
            FutureTask<Socket> relayed = inBackground(() -> relayOnce(relay, node));
            try (Connection broken = through("amqps://" + node.getHost() + ":" + relay.getLocalPort(), "")) {
                Session sending = broken.createSession();
                MessageProducer producer = sending.createProducer(queue);
                producer.send(sending.createTextMessage("answered"));
                dropsAnswers = true;
                FutureTask<Object> send = inBackground(() -> {
                    producer.send(sending.createTextMessage("unanswered"));
                    return null;
                });
                Node.eventually(List.of("0", "0", "2"), this::depths);
                relayed.get().close();
                send.get();
                assertEquals(List.of("0", "0", "2"), depths());
            }
        }
    }

    private Socket relayOnce(ServerSocket relay, URI node) throws Exception {
        Socket client = relay.accept();
        relay.close();
        inBackground(() -> {
            try (Socket server = new Socket(node.getHost(), node.getPort())) {
                inBackground(() -> client.getInputStream().transferTo(server.getOutputStream()));
                byte[] buffer = new byte[4096];
                for (int length = 0; length >= 0; length = server.getInputStream().read(buffer)) {
                    client.getOutputStream().write(buffer, 0, dropsAnswers ? 0 : length);
                }
            }
            return null;
        });
        return client;
    }

    @Test
    void aMoveLosesNoAsynchronousSend() throws Exception {
        alter("MAXDEPTH(999999)");
        try (Connection moving = through(NODES.get(2), "&jms.forceAsyncSend=true")) {
            Session sending = moving.createSession();
            MessageProducer producer = sending.createProducer(queue);
            FutureTask<String> suspend = inBackground(() -> Node.ferrymq("mqsc", "QM3", "-e", "SUSPEND QMGR CLUSTER(UNIFORM)"));
            int count = 0;
            for (; indexOf(moving) == 2; count++) {
                producer.setDeliveryMode(count % 2 == 0 ? DeliveryMode.PERSISTENT : DeliveryMode.NON_PERSISTENT);
                producer.send(sending.createMessage());
                LockSupport.parkNanos(500_000);
            }
            suspend.get();
            Node.eventually(count, () -> depths().stream().limit(2).mapToInt(Integer::parseInt).sum());
        } finally {
            Node.ferrymq("mqsc", "QM3", "-e", "RESUME QMGR CLUSTER(UNIFORM)");
        }
    }

    @Test
    void aConnectionLeavesASuspendedMemberWithItsConsumer() throws Exception {
        try (Connection moving = through(NODES.get(1), "")) {
            MessageConsumer consumer = moving.createSession().createConsumer(queue);
            Node.ferrymq("mqsc", "QM2", "-e", "SUSPEND QMGR CLUSTER(UNIFORM)");
            Node.eventually(false, () -> indexOf(moving) == 1);
            send(session, queue, "a");
            expect(consumer, "a", 1);
        } finally {
            Node.ferrymq("mqsc", "QM2", "-e", "RESUME QMGR CLUSTER(UNIFORM)");
        }
    }

    @Test
    void aConsumerThatCannotLeaveASuspendedMemberStillGetsMessages() throws Exception {
        try (Connection tied = through(NODES.get(1), ""); Connection other = member(0, "")) {
            Session reader = tied.createSession();
            reader.createTemporaryQueue();
            MessageConsumer consumer = reader.createConsumer(queue);
            Node.ferrymq("mqsc", "QM2", "-e", "SUSPEND QMGR CLUSTER(UNIFORM)");
            // Until then, the others may not know of the suspension.
            Thread.sleep(1000);
            send(other.createSession(), queue, "a");
            expect(consumer, "a", 1);
            assertEquals(1, indexOf(tied));
        } finally {
            Node.ferrymq("mqsc", "QM2", "-e", "RESUME QMGR CLUSTER(UNIFORM)");
        }
    }

    @Test
    void jobsThatPollOnceGetAMessageEachOnActiveAndSuspendedMembers() throws Exception {
        Node.ferrymq("mqsc", "QM2", "-e", "SUSPEND QMGR CLUSTER(UNIFORM)");
        try (Connection producer = member(2, "")) {
            for (int job = 0; job < 4; job++) {
                send(producer.createSession(), queue, "job " + job);
                // Gossip reports the message, and the previous job stops counting as a consumer.
                Thread.sleep(3500);
                try (Connection poller = member(job % 2, "")) {
                    MessageConsumer consumer = poller.createSession().createConsumer(queue);
                    Message got = job < 2 ? consumer.receiveNoWait() : consumer.receive(1);
                    assertEquals("job " + job, got == null ? null : got.getBody(String.class));
                }
            }
        } finally {
            Node.ferrymq("mqsc", "QM2", "-e", "RESUME QMGR CLUSTER(UNIFORM)");
        }
    }

    @Test
    void aBusyConsumerAttractsNoNewWorkAndLeavesASuspendedMember() throws Exception {
        try (Connection moving = through(NODES.get(1), "&jms.prefetchPolicy.all=20"); Connection other = member(0, "")) {
            MessageConsumer consumer = moving.createSession().createConsumer(queue);
            Session writer = other.createSession();
            for (int count = 0; count < 100; count++) {
                send(writer, queue, "a");
            }
            Node.ferrymq("mqsc", "QM2", "-e", "SUSPEND QMGR CLUSTER(UNIFORM)");
            for (int count = 0; count < 60 && indexOf(moving) == 1; count++) {
                Thread.sleep(200);
                expect(consumer, "a", 1);
            }
            assertTrue(indexOf(moving) != 1);
        } finally {
            Node.ferrymq("mqsc", "QM2", "-e", "RESUME QMGR CLUSTER(UNIFORM)");
        }
    }
}
