package io.ferrymq.benchmark;

import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.ConnectionFactory;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.apache.qpid.jms.JmsConnectionFactory;

/** The node of {@code ferrymq dev}. */
final class Node extends Server {
    private final String binary;
    private final int port = freePort();
    private final int amqpPort = freePort();
    private final FerryXAConnectionFactory library;

    Node(String binary, Path directory) throws IOException {
        super(directory);
        this.binary = binary;
        Path table = Files.writeString(directory.resolve("ccdt.json"), """
                {"channel": [{"name": "DEV.APP.SVRCONN", "type": "clientConnection",
                  "clientConnection": {"queueManager": "QM1", "connection": [{"host": "127.0.0.1", "port": %s}]}}]}
                """.formatted(port));
        library = new FerryXAConnectionFactory(table.toString(), "QM1");
    }

    /** Returns once an application has connected. */
    void start() throws IOException, InterruptedException {
        start(List.of(binary, "dev", "--dir=data", "--port=" + port, "--amqp=127.0.0.1:" + amqpPort), () -> {
            library.createConnection().close();
            return true;
        });
    }

    void define(List<String> queues) throws IOException, InterruptedException {
        Files.write(directory().resolve("queues.mqsc"), queues.stream().map("DEFINE QLOCAL(%s) MAXDEPTH(999999999)"::formatted).toList());
        run(List.of(binary, "--url=http://127.0.0.1:" + port, "mqsc", "--file=queues.mqsc"));
    }

    FerryXAConnectionFactory library() {
        return library;
    }

    ConnectionFactory stock() {
        return new JmsConnectionFactory("amqp://127.0.0.1:" + amqpPort);
    }
}
