package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.function.Executable;

/** The three nodes in the directory SITE, which the harness runs. */
final class Site {
    static final long PATIENCE = 120_000;
    static final Path DIRECTORY = Path.of(System.getenv("SITE"));
    static final Path CCDT = DIRECTORY.resolve("ccdt.json");
    /** The modules' build folders. */
    static final Path BUILD = Path.of(System.getProperty("java.class.path").split(":")[0]).getParent().getParent();

    private static final AtomicInteger QUEUES = new AtomicInteger();

    private Site() {}

    /** Has the harness kill or start a node, or expect a text in the logs. */
    static void harness(String verb, Object argument) throws IOException {
        System.out.println("@" + verb + " " + argument);
        assertEquals('\n', System.in.read());
    }

    static Path certificate(String file) {
        return DIRECTORY.resolve("certs").resolve(file);
    }

    /** The address of {@code listen.KEY}. */
    static InetSocketAddress listener(int node, String key) throws IOException {
        Matcher line = Pattern.compile("(?m)^" + key + " = \"(.*):(\\d+)\"").matcher(Files.readString(DIRECTORY.resolve("node" + node + "/ferrymq.toml")));
        assertTrue(line.find());
        return new InetSocketAddress(line.group(1), Integer.parseInt(line.group(2)));
    }

    /** An entry for QM1 or the group of that name. */
    static String entry(InetSocketAddress address, String peerName) {
        return """
                {"name": "APP.SVRCONN", "type": "clientConnection",
                 "clientConnection": {"queueManager": "QM1", "connection": [{"host": "%s", "port": %s}]},
                 "transmissionSecurity": {"cipherSpecification": "ANY_TLS12_OR_HIGHER", "certificatePeerName": "%s"}}
                """.formatted(address.getHostString(), address.getPort(), peerName);
    }

    static Path table(String... entries) throws IOException {
        return Files.writeString(Files.createTempFile(DIRECTORY, "table", ".json"), "{\"channel\": [" + String.join(",", entries) + "]}");
    }

    static FerryXAConnectionFactory factory(Object ccdt, String queueManager) {
        FerryXAConnectionFactory factory = new FerryXAConnectionFactory(ccdt.toString(), queueManager);
        factory.setCa(certificate("ca.crt").toString());
        factory.setCert(certificate("app.crt").toString());
        factory.setKey(certificate("app.key").toString());
        factory.setConnectTimeout(PATIENCE);
        factory.setInDoubtTimeout(PATIENCE);
        return factory;
    }

    static FerryXAConnectionFactory factory() {
        return factory(CCDT, "QM1");
    }

    /** A command with the variables of {@code admin.env} or {@code app.env}. */
    static ProcessBuilder as(String user, List<String> command) {
        List<String> line = new ArrayList<>(List.of("sh", "-c", ". \"$0\" && exec \"$@\"", DIRECTORY.resolve(user + ".env").toString()));
        line.addAll(command);
        ProcessBuilder builder = new ProcessBuilder(line).directory(DIRECTORY.toFile());
        builder.environment().remove("FERRYMQ_JAVA_CASES");
        return builder;
    }

    /** Another JVM, as an application. */
    static ProcessBuilder java(String... arguments) {
        Stream<String> start = Stream.of("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"));
        return as("app", Stream.concat(start, Stream.of(arguments)).toList());
    }

    static String output(ProcessBuilder command) throws IOException, InterruptedException {
        return output(command, true);
    }

    static String output(ProcessBuilder command, boolean succeeds) throws IOException, InterruptedException {
        Process process = command.redirectErrorStream(true).start();
        process.getOutputStream().close();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertEquals(succeeds, process.waitFor() == 0, output);
        return output;
    }

    static String ferrymq(String... arguments) throws IOException, InterruptedException {
        return output(as("admin", Stream.concat(Stream.of(System.getenv("FERRYMQ_BIN")), Stream.of(arguments)).toList()));
    }

    static String mqsc(String command) throws IOException, InterruptedException {
        return ferrymq("mqsc", "-e", command);
    }

    /** A new queue of QM1. */
    static Queue queue(String attributes) throws IOException, InterruptedException {
        String name = "Q" + ProcessHandle.current().pid() + "." + QUEUES.incrementAndGet();
        mqsc("DEFINE QLOCAL(" + name + ") " + attributes);
        return new JmsQueue(name);
    }

    static void put(Destination destination, String... texts) {
        try (JMSContext context = factory().createContext()) {
            Stream.of(texts).forEach(text -> context.createProducer().send(destination, text));
        }
    }

    /** Removes the messages that are available now. */
    static List<String> drain(Queue queue) {
        try (JMSContext context = factory().createContext(); JMSConsumer consumer = context.createConsumer(queue)) {
            return Stream.generate(() -> consumer.receiveBodyNoWait(String.class)).takeWhile(Objects::nonNull).toList();
        }
    }

    static Message take(Queue queue) {
        try (JMSContext context = factory().createContext()) {
            return Objects.requireNonNull(context.createConsumer(queue).receive(PATIENCE), "no message came");
        }
    }

    static String text(Message message) throws JMSException {
        return message.getBody(String.class);
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        long start = System.nanoTime();
        while (!condition.call()) {
            assertTrue(System.nanoTime() - start < TimeUnit.MILLISECONDS.toNanos(PATIENCE), "waited too long for " + what);
            Thread.sleep(200);
        }
    }

    static <T> Future<T> inBackground(Callable<T> call) {
        FutureTask<T> task = new FutureTask<>(call);
        new Thread(task).start();
        return task;
    }

    static void fails(String code, String words, Executable call) {
        JMSException failure = assertThrows(JMSException.class, call);
        assertEquals(code, failure.getErrorCode(), failure::toString);
        assertTrue(failure.getMessage().contains(words), failure::toString);
    }

    static String connName(InetSocketAddress address) {
        return address.getHostString() + "(" + address.getPort() + ")";
    }

    /** What the whole JVM logs meanwhile. */
    static String logOf(Executable steps) {
        PrintStream usual = System.err;
        ByteArrayOutputStream log = new ByteArrayOutputStream();
        System.setErr(new PrintStream(log, true, StandardCharsets.UTF_8));
        try {
            Assertions.assertDoesNotThrow(steps, () -> log.toString(StandardCharsets.UTF_8));
        } finally {
            System.setErr(usual);
        }
        return log.toString(StandardCharsets.UTF_8);
    }
}
