package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.XAJMSContext;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.jar.JarOutputStream;
import java.util.jar.Manifest;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.ZipEntry;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** {@link OrderBean} on WildFly, through its generic JMS adapter. */
class WildFly {
    @Test
    @Timeout(600)
    void aBeanGetsItsMessageBackAndPoisonReachesTheBackoutQueue() throws Exception {
        Queue backouts = Site.queue("");
        Queue orders = new JmsQueue("BEAN.ORDERS");
        Queue receipts = new JmsQueue("BEAN.RECEIPTS");
        Site.mqsc("DEFINE QLOCAL(BEAN.ORDERS) REPLACE BOTHRESH(3) BOQNAME(" + backouts + ")");
        for (String name : List.of("RECEIPTS", "COPIES", "OUTSIDE", "UNTYPED")) {
            Site.mqsc("DEFINE QLOCAL(BEAN." + name + ") REPLACE");
        }
        Site.put(orders, "good", "flaky", "poison");
        Path base = Files.createTempDirectory(Site.DIRECTORY, "wildfly");
        Path log = base.resolve("output");
        ProcessBuilder command = install(base).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()));
        String password = "the password for recovery";
        Site.ferrymq("auth", "user", "add", "app", "--group", "Applications", "--new-password-file", Files.writeString(base.resolve("password"), password).toString());
        command.environment().put("RECOVERY_PASSWORD", password);
        Process first = command.start();
        Process server = first;
        try {
            Site.await("WildFly", () -> !first.isAlive() || Files.readString(log).matches("(?s).*WFLYSRV002[56].*"));
            assertTrue(Files.readString(log).contains("WFLYSRV0025"), "it has started without errors");
            assertEquals(Set.of("good1", "flaky2"), Set.of(Site.text(Site.take(receipts)), Site.text(Site.take(receipts))));
            Message dead = Site.take(backouts);
            assertEquals("poison", Site.text(dead));
            assertEquals(3, dead.getIntProperty("JMS_FerryMQ_DeadLetterAttempts"));
            assertEquals("java.lang.IllegalArgumentException: unknown article", dead.getStringProperty("JMS_FerryMQ_DeadLetterCause"));

            Site.put(orders, "crash");
            assertTrue(first.waitFor(Site.PATIENCE, TimeUnit.MILLISECONDS));
            assertNotEquals(0, branches());
            server = command.start();
            assertEquals("crash2", Site.text(Site.take(receipts)));
            Site.await("recovery", () -> branches() == 0);
            server.destroy();
            assertTrue(server.waitFor(Site.PATIENCE, TimeUnit.MILLISECONDS), "it stops in good order");
        } finally {
            server.destroyForcibly();
            Files.readAllLines(log).stream().filter(line -> !line.startsWith("\t")).forEach(System.out::println);
        }
        assertEquals(List.of(List.of(), List.of()), List.of(Site.drain(orders), Site.drain(receipts)));
        assertEquals(List.of("crash2", "flaky2", "good1"), Site.drain(new JmsQueue("BEAN.COPIES")).stream().sorted().toList());
        assertEquals(List.of("classic", "simplified"), Site.drain(new JmsQueue("BEAN.OUTSIDE")));
        assertLinesMatch(List.of(".*set SessionDefaultType.*"), Site.drain(new JmsQueue("BEAN.UNTYPED")));
    }

    private static int branches() throws XAException {
        try (XAJMSContext context = Site.factory().createXAContext()) {
            return context.getXAResource().recover(XAResource.TMSTARTRSCAN).length;
        }
    }

    private static ProcessBuilder install(Path base) throws Exception {
        Path home = Path.of(System.getenv("FERRYMQ_AMQP_CLIENTS"), "wildfly");
        Site.output(new ProcessBuilder("wildfly/module.sh", Site.BUILD.resolve("ferrymq-tests/lib").toString(), base.resolve("modules").toString()));
        Path configuration = Files.createDirectory(base.resolve("configuration"));
        // The second pool has the adapter's default type of session, as the example of 0.3.0 had.
        Files.writeString(configuration.resolve("standalone.xml"), Pattern.compile("(?s)<connection-definition .*</connection-definition>")
                .matcher(Files.readString(Path.of("wildfly/standalone.xml")))
                .replaceFirst(pool -> Matcher.quoteReplacement(pool.group() + pool.group().replace("FerryMQ\"", "Untyped\"").replaceFirst(".*SessionDefaultType.*", ""))));
        Path archive = Files.createDirectory(base.resolve("deployments")).resolve("orders.jar");
        Manifest manifest = new Manifest();
        manifest.getMainAttributes().putValue("Manifest-Version", "1.0");
        manifest.getMainAttributes().putValue("Dependencies", "org.jboss.genericjms.provider,jakarta.jms.api,java.se");
        try (JarOutputStream jar = new JarOutputStream(Files.newOutputStream(archive), manifest)) {
            String bean = "io/ferrymq/tests/OrderBean.class";
            jar.putNextEntry(new ZipEntry(bean));
            Files.copy(Site.BUILD.resolve("ferrymq-tests/classes").resolve(bean), jar);
        }
        return Site.java("-Dorg.jboss.boot.log.file=" + base.resolve("boot.log"), "-Dlogging.configuration=" + home.resolve("standalone/configuration/logging.properties").toUri(),
                "-DRecoveryEnvironmentBean.periodicRecoveryPeriod=2", "-DRecoveryEnvironmentBean.recoveryBackoffPeriod=1", "-DJTAEnvironmentBean.orphanSafetyInterval=2000",
                "-jar", home + "/jboss-modules.jar", "-mp", home + "/modules:" + base + "/modules", "org.jboss.as.standalone",
                "-Djboss.home.dir=" + home, "-Djboss.server.base.dir=" + base);
    }
}
