import jakarta.jms.ConnectionFactory;
import java.util.Locale;
import java.util.function.BiConsumer;

/** A broker that runs a generated configuration. */
interface Broker extends AutoCloseable {
    /** The argument matters only to Classic, whose client redelivers from its own memory unless it is told not to. */
    ConnectionFactory factory(boolean clientRedelivers) throws Exception;

    /** Whether a message is still being delivered, or waits for a redelivery. */
    boolean isBusy() throws Exception;

    /** Passes the Probe.ID and the queue of each dead letter. */
    void findDeadLetters(BiConsumer<Object, String> found) throws Exception;

    /** Holds for the defaults of all brokers, and for generated names. */
    static boolean isForDeadLetters(String queue) {
        return queue.contains("DLQ") || queue.toLowerCase(Locale.ROOT).contains("dead");
    }
}
