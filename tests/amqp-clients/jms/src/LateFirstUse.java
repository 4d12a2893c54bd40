import jakarta.jms.Connection;
import java.net.Socket;
import java.net.URI;
import org.junit.jupiter.api.Test;

/** Qpid JMS authenticates in createConnection(), but sends `open` only at the first use. */
class LateFirstUse extends Cases {
    @Test
    void aConnectionOutlastsTheHandshakeTimeoutUnused() throws Exception {
        try (Connection early = Node.factory().createConnection()) {
            URI listener = URI.create(System.getenv("AMQP_URL"));
            // The node closes a later, silent socket when the timeout has passed.
            try (Socket silent = new Socket(listener.getHost(), listener.getPort())) {
                silent.getInputStream().readAllBytes();
            }
            send(early.createSession(), queue, "a");
        }
        expectOnly(queue, "a");
    }
}
