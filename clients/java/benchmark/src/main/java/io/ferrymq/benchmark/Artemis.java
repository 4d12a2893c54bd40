package io.ferrymq.benchmark;

import jakarta.jms.XAConnectionFactory;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;

/** The broker of {@code artemis create}, with one acceptor and no web console. It creates queues on first use. */
final class Artemis extends Server {
    private static final String OPTIONS = "create broker --silent --user bench --password bench --allow-anonymous --host 127.0.0.1 "
            + "--no-web --no-amqp-acceptor --no-hornetq-acceptor --no-mqtt-acceptor --no-stomp-acceptor --default-port ";

    private final int port = freePort();

    Artemis(Path directory) throws IOException {
        super(directory);
    }

    void start(Path installation) throws IOException, InterruptedException {
        run(Stream.concat(Stream.of("sh", installation.resolve("bin/artemis").toString()), Stream.of((OPTIONS + port).split(" "))).toList());
        Path file = directory().resolve("broker/etc/broker.xml");
        // On a disk that is over 90 % full, it would block its producers for ever.
        String configuration = Files.readString(file).replace("<max-disk-usage>90<", "<max-disk-usage>-1<");
        Files.writeString(file, configuration);
        if (!configuration.contains("<journal-type>ASYNCIO")) {
            System.out.println("Artemis uses its NIO journal. Install libaio to measure its default journal.");
        }
        start(List.of("sh", "broker/bin/artemis", "run"), () -> output().contains("AMQ221007"));
    }

    XAConnectionFactory client() {
        return new ActiveMQXAConnectionFactory("tcp://127.0.0.1:" + port);
    }
}
