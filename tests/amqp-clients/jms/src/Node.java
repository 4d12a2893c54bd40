import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsConnectionFactory;

/** The node under test, as the environment describes it; see tests/src/amqp.rs. */
final class Node {
    /** Milliseconds to wait for something that must happen. */
    static final long PATIENCE = 60_000;

    private Node() {}

    /** A factory with default settings, except for these URL options. */
    static ConnectionFactory factory(String... options) {
        String url = System.getenv("AMQP_URL");
        if (options.length > 0) {
            url += (url.contains("?") ? "&" : "?") + String.join("&", options);
        }
        return new JmsConnectionFactory(System.getenv("AMQP_USER"), System.getenv("AMQP_PASSWORD"), url);
    }

    /** A started connection. */
    static Connection connect(String... options) throws JMSException {
        Connection connection = factory(options).createConnection();
        connection.start();
        return connection;
    }

    /** Runs the command line as an administrator, and returns its output. It must succeed. */
    static String ferrymq(String... arguments) throws Exception {
        return run(true, arguments);
    }

    /** Runs a command that must fail, and returns its error output. */
    static String refusal(String... arguments) throws Exception {
        return run(false, arguments);
    }

    private static String run(boolean succeeds, String... arguments) throws Exception {
        List<String> command = new ArrayList<>(List.of(arguments));
        command.add(0, System.getenv("FERRYMQ_BIN"));
        Process process = new ProcessBuilder(command).start();
        process.getOutputStream().close();
        String output = new String(process.getInputStream().readAllBytes(), UTF_8);
        String errors = new String(process.getErrorStream().readAllBytes(), UTF_8);
        assertEquals(succeeds, process.waitFor() == 0, command + "\n" + output + errors);
        return succeeds ? output : errors;
    }

    static String mqsc(String... commands) throws Exception {
        Stream<String> options = Stream.of(commands).map(command -> "--execute=" + command);
        return ferrymq(Stream.concat(Stream.of("mqsc"), options).toArray(String[]::new));
    }

    /** An attribute that a DISPLAY command shows. */
    static String attribute(String display, String keyword) throws Exception {
        Matcher found = Pattern.compile(" " + keyword + "\\((.*?)\\)").matcher(mqsc(display));
        return found.find() ? found.group(1).trim() : null;
    }

    /** Polls until the observation has the expected value. */
    static <T> void eventually(T expected, Callable<T> observe) throws Exception {
        long start = System.nanoTime();
        T actual = observe.call();
        while (!Objects.equals(expected, actual) && System.nanoTime() - start < PATIENCE * 1_000_000) {
            Thread.sleep(50);
            actual = observe.call();
        }
        assertEquals(expected, actual);
    }
}
