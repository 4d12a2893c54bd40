package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpServer;
import io.ferrymq.jms.FerryConnectionFactory;
import io.ferrymq.jms.FerryInitialContextFactory;
import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import jakarta.jms.XAJMSContext;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.HashSet;
import java.util.Hashtable;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import javax.naming.NamingException;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** The table decides where a connection goes, through which channel, and whom it trusts. */
class Connecting {
    @BeforeAll
    static void expectRefusals() throws IOException {
        for (String text : List.of("FMQ9420W", "has the client id", "AMQ9519E", "AMQ9636E")) {
            Site.harness("expect", text);
        }
    }

    private static String entry(int node, String peerName) throws IOException {
        return Site.entry(Site.listener(node, "mq"), peerName);
    }

    private static int port(ConnectionFactory factory) throws JMSException {
        try (Connection connection = factory.createConnection()) {
            connection.start();
            return ((JmsConnection) connection).getConnectedURI().getPort();
        }
    }

    private static void refused(String code, String words, String entry) {
        Site.fails(code, words, () -> Site.factory(Site.table(entry), "QM1").createConnection());
    }

    private static JMSException failureAfterCut(ConnectionFactory factory, Relay relay, InetSocketAddress next) throws Exception {
        try (Connection connection = factory.createConnection()) {
            CompletableFuture<JMSException> failure = new CompletableFuture<>();
            connection.setExceptionListener(failure::complete);
            connection.start();
            relay.leadTo(next);
            relay.cut();
            return failure.get(Site.PATIENCE, TimeUnit.MILLISECONDS);
        }
    }

    @Test
    void theExampleOfTheReadmeRuns() throws Exception {
        String example = Files.readString(Path.of("../../README.md")).split("```java\n")[1].split("```")[0];
        Path source = Files.writeString(Site.DIRECTORY.resolve("Example.java"),
                "import jakarta.jms.*; import io.ferrymq.jms.*; class Example { public static void main(String[] arguments) {" + example + "}}");
        Site.output(Site.java("-cp", "%1$s/*:%1$s/lib/*".formatted(Site.BUILD.resolve("ferrymq-jms")), source.toString()));
        assertEquals(List.of("order 1002"), Site.drain(new JmsQueue("ORDERS")));
    }

    @Test
    void aNameSkipsOtherQueueManagersAndAGroupSpreads() throws Exception {
        Path table = Site.table(entry(2, ""), entry(1, ""));
        assertEquals(Site.listener(1, "mq").getPort(), port(Site.factory(table, "QM1")));
        assertEquals(Site.listener(2, "mq").getPort(), port(Site.factory(table, "*QM1")));
        Site.fails("2058", "'QM1'", () -> port(Site.factory(table, "QM9")));
        Site.fails("2058", "no queue manager QM9", () -> port(Site.factory(Site.table(entry(1, "").replace("QM1", "QM9")), "QM9")));
        ConnectionFactory any = Site.factory(Site.CCDT, "*ANY");
        Set<Integer> seen = new HashSet<>();
        Site.await("all of the group", () -> seen.add(port(any)) && seen.size() == 3);
    }

    @Test
    void theEntryNamesTheChannelItsCipherAndItsLength() throws Exception {
        String cipher = "ECDHE_ECDSA_AES_128_GCM_SHA256";
        Site.mqsc("DEFINE CHANNEL(JAVA) CHLTYPE(SVRCONN) LIKE(APP.SVRCONN) REPLACE SSLCIPH(" + cipher + ")");
        String own = entry(1, "").replace("\"APP.SVRCONN\"", "\"JAVA\", \"general\": {\"maximumMessageLength\": 1000}");
        for (String spec : List.of("ANY", cipher)) {
            try (Connection connection = Site.factory(Site.table(own.replace("ANY_TLS12_OR_HIGHER", spec)), "QM1").createConnection()) {
                Session session = connection.createSession();
                assertTrue(Site.mqsc("DISPLAY CHSTATUS(JAVA)").contains("RUNNING"));
                MessageProducer producer = session.createProducer(session.createTemporaryQueue());
                Site.fails("2010", "maximumMessageLength", () -> producer.send(session.createTextMessage("x".repeat(1001))));
                producer.send(session.createTextMessage("short"));
            }
        }
        for (String channel : List.of("UNDEFINED", "APP.AMQP", "ADMIN.SVRCONN")) {
            refused("2035", channel, entry(1, "").replace("APP.SVRCONN", channel));
        }
        refused("2278", "certificatePeerName", entry(1, "CN=QM1").replace("PeerName", "PeerNme"));
    }

    @Test
    void sslPeerIsCheckedAtEveryConnectAndReconnect() throws Exception {
        refused("2398", "CN=QM1", entry(1, "CN=QM2"));
        try (Relay relay = new Relay()) {
            FerryConnectionFactory factory = relay.factory();
            factory.setQueueManager("*QM1");
            factory.setReconnectTimeout(0);
            JMSException failure = failureAfterCut(factory, relay, Site.listener(2, "mq"));
            assertEquals("2556", failure.getErrorCode());
            assertTrue(failure.getMessage().contains("does not match SSLPEER 'CN=QM1'"), failure::toString);
        }
    }

    @Test
    void keyStoresWorkAndOtherAuthoritiesDoNot() throws Exception {
        Path password = Files.writeString(Site.DIRECTORY.resolve("password"), "test-only\n");
        Site.output(Site.as("app", List.of("openssl pkcs12 -export -in certs/app.crt -inkey certs/app.key -out certs/app.p12 -passout file:password".split(" "))));
        FerryConnectionFactory factory = Site.factory();
        factory.setCert(Site.certificate("app.p12").toString());
        Site.fails("2381", "app.p12", () -> port(factory));
        factory.setKeyPasswordFile(password.toString());
        assertEquals(Site.listener(1, "mq").getPort(), port(factory));
        factory.setCa(Site.certificate("admin.crt").toString());
        Site.fails("2393", "certification path", () -> port(factory));
    }

    @Test
    void defaultReconnectLimitsWhereAConnectionGoes() throws Exception {
        for (Map.Entry<String, String> row : Map.of("no", "2009", "queueManager", "2556").entrySet()) {
            try (Relay relay = new Relay()) {
                String management = "\"connectionManagement\": {\"defaultReconnect\": \"" + row.getKey() + "\"}, \"type\"";
                String entry = Site.entry(relay.address(), "").replace("\"type\"", management);
                // With one address, the second node would relay the client to QM1.
                FerryConnectionFactory factory = Site.factory(Site.table(entry, entry), "*QM1");
                factory.setReconnectTimeout(0);
                assertEquals(row.getValue(), failureAfterCut(factory, relay, Site.listener(2, "mq")).getErrorCode());
            }
        }
    }

    @Test
    void aReconnectReadsTheTableAgainAndKeepsTheLastGoodOne() throws Exception {
        try (Relay relay = new Relay()) {
            FerryConnectionFactory factory = relay.factory();
            Path table = Path.of(factory.getCcdt());
            try (JmsConnection connection = (JmsConnection) factory.createConnection()) {
                connection.start();
                Files.writeString(table, "{");
                relay.interrupt(connection);
                Files.copy(Site.CCDT, table, StandardCopyOption.REPLACE_EXISTING);
                relay.interrupt(connection);
                assertEquals(Site.listener(1, "mq").getPort(), connection.getConnectedURI().getPort());
            }
        }
    }

    @Test
    void aTableComesFromAUrlWhoseSecretsStayOutOfErrors() throws Exception {
        HttpServer web = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        web.createContext("/", exchange -> {
            exchange.sendResponseHeaders("Basic bWU6cHc=".equals(exchange.getRequestHeaders().getFirst("Authorization")) ? 200 : 403, 0);
            Files.copy(Site.CCDT, exchange.getResponseBody());
            exchange.close();
        });
        web.start();
        try {
            String place = "localhost:" + web.getAddress().getPort() + "/t";
            assertEquals(Site.listener(2, "mq").getPort(), port(Site.factory("http://me:pw@" + place, "QM2")));
            Site.fails("2600", "http://" + place + ": ", () -> port(Site.factory("http://me:wrong@" + place + "?secret", "QM2")));
        } finally {
            web.stop(0);
        }
    }

    @Test
    void regressionADurableSubscriberOfAGroupIsRefused() throws Exception {
        try (Connection connection = Site.factory(Site.CCDT, "*ANY").createConnection()) {
            Session session = connection.createSession();
            Topic topic = session.createTopic("bills");
            String refusal = assertThrows(JMSException.class, () -> session.createSharedDurableConsumer(topic, "billing")).getMessage();
            assertTrue(refusal.startsWith("2436 ") && refusal.contains("or use a uniform cluster"), refusal);
            session.createSharedConsumer(topic, "live").close();
        }
    }

    @Test
    void connAuthChecksThePasswordAndDecidesWhoOwnsABranch() throws Exception {
        Site.harness("expect", "FMQ9302E");
        Path password = Files.writeString(Site.DIRECTORY.resolve("shop.pw"), "only for this test");
        Site.ferrymq("auth", "user", "add", "shop", "--group", "Applications", "--new-password-file", password.toString());
        ConnectionFactory factory = Site.factory(Site.CCDT, "QM3");
        try (Connection connection = factory.createConnection("shop", Files.readString(password))) {
            connection.start();
            assertTrue(Site.ferrymq("mqsc", "QM3", "-e", "DISPLAY CONN(*) ALL").contains("USERID(shop)"));
        }
        assertThrows(JMSSecurityException.class, () -> factory.createConnection("shop", "wrong"));
        branchesBelongToTheirUser(Files.readString(password));
    }

    private static void branchesBelongToTheirUser(String password) throws XAException {
        FerryXAConnectionFactory factory = Site.factory(Site.CCDT, "QM3");
        try (XAJMSContext shop = factory.createXAContext("shop", password); XAJMSContext app = factory.createXAContext()) {
            Xid xid = new TestXid("shop");
            shop.getXAResource().start(xid, XAResource.TMNOFLAGS);
            shop.createProducer().send(new JmsQueue("ORDERS"), "private");
            shop.getXAResource().end(xid, XAResource.TMSUCCESS);
            shop.getXAResource().prepare(xid);
            assertEquals(0, app.getXAResource().recover(XAResource.TMSTARTRSCAN).length);
            assertEquals(XAException.XAER_NOTA, assertThrows(XAException.class, () -> app.getXAResource().commit(xid, false)).errorCode);
            shop.getXAResource().rollback(xid);
        }
    }

    @Test
    void aClientIdIsSetAfterTheConnectAndHasOneOwner() throws Exception {
        try (Connection first = Site.factory().createConnection(); Connection second = Site.factory().createConnection()) {
            first.setClientID("billing");
            assertThrows(InvalidClientIDException.class, () -> second.setClientID("billing"));
        }
    }

    @Test
    void eachPortRefusesTheClientsOfTheOther() throws Exception {
        // Its handshake is that of an older release's listen.mq.
        refused("2298", "FerryMQ 0.3 or later", Site.entry(Site.listener(1, "amqp"), ""));
        // A node without TLS. The nodes' address is this test's own, and so are the ports just above theirs.
        InetSocketAddress mq = new InetSocketAddress(Site.listener(1, "mq").getAddress(), Site.listener(1, "mq").getPort() + 50);
        InetSocketAddress amqp = new InetSocketAddress(mq.getAddress(), mq.getPort() + 1);
        Path config = Files.writeString(Site.DIRECTORY.resolve("plain.toml"), """
                node = {name = "plain", data_dir = "plain", qmgrs = ["QM1"]}
                listen = {mq = "%1$s:%2$s", amqp = "%1$s:%3$s"}
                """.formatted(mq.getHostString(), mq.getPort(), amqp.getPort()));
        Process node = new ProcessBuilder(System.getenv("FERRYMQ_BIN"), "serve", "--config", config.toString()).redirectErrorStream(true).start();
        try {
            assertTrue(node.inputReader().lines().anyMatch(line -> line.contains("FMQ9043I")));
            Function<InetSocketAddress, String> plain = address -> Site.entry(address, "").replace("ANY_TLS12_OR_HIGHER", "");
            assertEquals(mq.getPort(), port(Site.factory(Site.table(plain.apply(mq)), "QM1")));
            refused("2537", "listen.mq", plain.apply(amqp));
            Site.fails(null, "listen.amqp", () -> port(new JmsConnectionFactory("amqp://" + mq.getHostString() + ":" + mq.getPort())));
        } finally {
            node.destroyForcibly();
        }
    }

    @Test
    void aFactoryKeepsItsPropertiesInJndi() throws Exception {
        FerryConnectionFactory copy = new FerryConnectionFactory();
        copy.setProperties(Site.factory(Site.CCDT, "QM3").getProperties());
        assertEquals(Site.listener(3, "mq").getPort(), port(copy));
        assertThrows(NamingException.class, () -> new FerryInitialContextFactory().getInitialContext(new Hashtable<>(Map.of("ferrymq.cdt", "x"))));
    }
}
