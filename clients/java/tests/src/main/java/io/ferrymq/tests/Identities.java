package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.FerryConnectionFactory;
import io.ferrymq.jms.StockTls;
import io.ferrymq.jms.ccdt.Ccdt;
import jakarta.jms.Connection;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.time.Instant;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.util.MetaDataSupport;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** The forms in which an application gives its addresses, keys, token and name. */
class Identities {
    private static final String PASSWORD = "test-only";
    private static final byte[] SECRET = "a secret of 32 bytes for a test.".getBytes(StandardCharsets.US_ASCII);
    private static final Base64.Encoder BASE64 = Base64.getUrlEncoder().withoutPadding();

    /** Connects to node 3 as mq_3, and is refused as mq_4. Only a JVM's start can give it a hosts file. */
    public static void main(String[] arguments) throws Exception {
        FerryConnectionFactory factory = listed("mq_3(" + Site.listener(3, "mq").getPort() + ")", "QM3");
        assertTrue(connections(factory, "QM3").contains("APPLTAG(Identities)"));
        factory.setConnName(factory.getConnName().replace("mq_3", "mq_4"));
        Site.fails("2393", "does not have the name mq_4", factory::createConnection);
    }

    /** Restarts node 3 with a key for tokens, and a certificate that also has the name mq_3. */
    @BeforeAll
    static void reconfigureNode3() throws Exception {
        for (String text : List.of("FMQ9420W", "FMQ9302E")) {
            Site.harness("expect", text);
        }
        Path node = Site.DIRECTORY.resolve("node3");
        Site.ferrymq("cert", "server", "CN=QM3,OU=Nodes,O=FerryMQ", "--dir=certs", "--out=certs/mq3", "--san=mq_3", "--san=" + Site.listener(3, "mq").getHostString());
        Site.harness("kill", 3);
        for (String kind : List.of(".crt", ".key")) {
            Files.move(Site.certificate("mq3" + kind), node.resolve("node" + kind), StandardCopyOption.REPLACE_EXISTING);
        }
        Files.writeString(node.resolve("keys.json"), "{\"keys\": [{\"kty\": \"oct\", \"k\": \"" + BASE64.encodeToString(SECRET) + "\"}]}");
        Files.writeString(node.resolve("ferrymq.toml"), "\n[auth.jwt]\nissuer = 'tests'\naudience = 'ferrymq'\njwks = 'keys.json'\ngroups_claim = 'groups'\n", StandardOpenOption.APPEND);
        Site.harness("start", 3);
        // Unlike MQSC, this command waits for a node that is starting.
        Site.output(Site.as("app", List.of(System.getenv("FERRYMQ_BIN"), "-m", "QM3", "pub", "started", "x")));
    }

    private static FerryConnectionFactory listed(String connName, String queueManager) {
        FerryConnectionFactory factory = Site.factory(Site.CCDT, queueManager);
        factory.setCcdt(null);
        factory.setConnName(connName);
        factory.setChannel("APP.SVRCONN");
        return factory;
    }

    /** What an operator sees while the factory has a connection. */
    private static String connections(FerryConnectionFactory factory, String queueManager) throws Exception {
        try (Connection connection = factory.createConnection()) {
            connection.createSession();
            return Site.ferrymq("mqsc", queueManager, "-e", "DISPLAY CONN(*) WHERE(CHANNEL EQ APP.SVRCONN) ALL");
        }
    }

    private static void runsAs(String user, FerryConnectionFactory factory) throws Exception {
        String shown = connections(factory, "QM1");
        assertTrue(shown.contains("USERID(" + user + ")"), shown);
    }

    private static String token(String user, long lifetimeSeconds) throws GeneralSecurityException {
        String claims = "{\"iss\": \"tests\", \"aud\": \"ferrymq\", \"sub\": \"%s\", \"groups\": [\"Applications\"], \"exp\": %d}"
                .formatted(user, Instant.now().getEpochSecond() + lifetimeSeconds);
        String body = Stream.of("{\"alg\": \"HS256\"}", claims).map(part -> BASE64.encodeToString(part.getBytes(StandardCharsets.UTF_8))).collect(Collectors.joining("."));
        Mac mac = Mac.getInstance("HmacSHA256");
        mac.init(new SecretKeySpec(SECRET, mac.getAlgorithm()));
        return body + "." + BASE64.encodeToString(mac.doFinal(body.getBytes(StandardCharsets.UTF_8)));
    }

    private static Path keyStore(String... users) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        KeyStore.PasswordProtection protection = new KeyStore.PasswordProtection(PASSWORD.toCharArray());
        for (String user : users) {
            Site.ferrymq("cert", "client", "CN=" + user + ",OU=Applications,O=FerryMQ", "--dir=certs", "--out=" + user);
            Site.output(Site.as("app", List.of("openssl pkcs12 -export -name one -in %1$s.crt -inkey %1$s.key -out %1$s.p12 -passout pass:%2$s".formatted(user, PASSWORD).split(" "))));
            store.setEntry(user, KeyStore.getInstance(Site.DIRECTORY.resolve(user + ".p12").toFile(), protection.getPassword()).getEntry("one", protection), protection);
        }
        Path file = Site.DIRECTORY.resolve("several.p12");
        try (OutputStream output = Files.newOutputStream(file)) {
            store.store(output, protection.getPassword());
        }
        return file;
    }

    @Test
    void aConnectionNameListAndAChannelReplaceTheTable() throws Exception {
        FerryConnectionFactory factory = listed(Site.connName(Site.listener(2, "mq")) + ", " + Site.connName(Site.listener(1, "mq")), "QM1");
        factory.setApplicationName("payments");
        String shown = connections(factory, "QM1");
        assertTrue(shown.contains("APPLTAG(payments)") && shown.contains("APPLDESC(" + Ccdt.hostName() + ")"), shown);
        factory.setChannel(null);
        Site.fails("2278", "needs a channel", factory::createConnection);
        factory.setConnName("tcp://localhost:61616");
        Site.fails("2278", "use host(port)", factory::createConnection);
        factory.setCcdt(Site.CCDT.toString());
        Site.fails("2278", "either ccdt, or connName", factory::createConnection);
    }

    @Test
    void regressionAHostNameMayHaveAnUnderscore() throws Exception {
        Path hosts = Files.writeString(Site.DIRECTORY.resolve("hosts"), Site.listener(3, "mq").getHostString() + " mq_3 mq_4\n");
        Site.output(Site.java("-Djdk.net.hosts.file=" + hosts, Identities.class.getName()));
    }

    @Test
    void anAliasOrTheTablesLabelChoosesTheKey() throws Exception {
        FerryConnectionFactory factory = Site.factory();
        factory.setCert(keyStore("billing", "stock").toString());
        factory.setKeyPasswordFile(Files.writeString(Site.DIRECTORY.resolve("several.pw"), PASSWORD).toString());
        String log = Site.logOf(() -> {
            factory.createConnection().close();
            factory.createConnection().close();
        });
        assertEquals(1, log.lines().filter(line -> line.matches(".*has chosen CN=(billing|stock),.*\\[billing, stock]")).count(), log);
        for (String user : List.of("billing", "stock")) {
            factory.setCcdt(Site.table(Site.entry(Site.listener(1, "mq"), "").replace("\"certificatePeerName\": \"", "\"certificateLabel\": \"" + user)).toString());
            runsAs(user, factory);
        }
        factory.setKeyAlias("billing");
        runsAs("billing", factory);
        factory.setKeyAlias("shop");
        Site.fails("2381", "[billing, stock]", factory::createConnection);
        factory.setKeyAlias(null);
        factory.setCert(Site.DIRECTORY.resolve("billing.p12").toString());
        runsAs("billing", factory);
    }

    @Test
    void anSslContextReplacesTheFilesAndAWrongServerGetsNoPassword() throws Exception {
        FerryConnectionFactory factory = new FerryConnectionFactory(Site.CCDT.toString(), "QM1");
        factory.setSslContext(StockTls.like(Site.factory()));
        runsAs("app", factory);
        AtomicInteger questions = new AtomicInteger();
        factory.setExtension(JmsConnectionExtensions.PASSWORD_OVERRIDE.toString(), (connection, uri) -> "secret " + questions.incrementAndGet());
        factory.setCcdt(Site.table(Site.entry(Site.listener(1, "mq"), "CN=QM2")).toString());
        Site.fails("2398", "SSLPEER", factory::createConnection);
        assertEquals(0, questions.get());
    }

    @Test
    void aTokenFileIsReadAgainForEachReconnect() throws Exception {
        Path file = Site.DIRECTORY.resolve("token");
        try (Relay relay = new Relay()) {
            relay.leadTo(Site.listener(3, "mq"));
            FerryConnectionFactory factory = listed(Site.connName(relay.address()), "QM3");
            factory.setTokenFile(file.toString());
            Site.fails("2381", "tokenFile", factory::createConnection);
            Files.writeString(file, token("carol", -60));
            Site.fails("2035", "", factory::createConnection);
            Files.writeString(file, token("carol", 3600) + "\n");
            try (Connection connection = factory.createConnection()) {
                connection.createSession();
                Files.writeString(file, token("dave", 3600));
                relay.interrupt(connection);
                factory.setToken(token("erin", 3600));
                String shown = connections(factory, "QM3");
                assertTrue(shown.contains("USERID(dave)") && shown.contains("USERID(erin)"), shown);
            }
        }
    }

    @Test
    void onlyAnotherVersionOfQpidJmsGetsAWarning() throws Exception {
        assertEquals("", Site.logOf(() -> StockTls.checkQpid(MetaDataSupport.PROVIDER_VERSION)));
        assertTrue(Site.logOf(() -> StockTls.checkQpid("2.5.0")).contains("tested only with " + MetaDataSupport.PROVIDER_VERSION));
    }
}
