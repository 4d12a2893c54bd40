package io.ferrymq.benchmark;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;

/** A broker's process on the loopback address, with its data and output in one directory. */
class Server implements AutoCloseable {
    private static final long PATIENCE_NANOS = TimeUnit.MINUTES.toNanos(2);
    private static final long POLL_MILLIS = 2;

    private final Path directory;
    private Process process;

    Server(Path directory) throws IOException {
        this.directory = Files.createDirectories(directory);
    }

    static int freePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return socket.getLocalPort();
        }
    }

    final Path directory() {
        return directory;
    }

    /** Runs a command to its end. */
    final void run(List<String> command) throws IOException, InterruptedException {
        Path output = directory.resolve("command-output");
        if (spawn(command, output).waitFor() != 0) {
            throw new IOException(command + " failed:\n" + Files.readString(output));
        }
    }

    /** Returns once {@code isReady} returns true instead of false or an exception. */
    final void start(List<String> command, Callable<Boolean> isReady) throws IOException, InterruptedException {
        process = spawn(command, directory.resolve("output"));
        long start = System.nanoTime();
        Exception failure = null;
        while (process.isAlive() && System.nanoTime() - start < PATIENCE_NANOS) {
            try {
                if (isReady.call()) {
                    return;
                }
            } catch (Exception notYet) {
                failure = notYet;
            }
            Thread.sleep(POLL_MILLIS);
        }
        throw new IOException(command + " did not get ready:\n" + output(), failure);
    }

    final String output() throws IOException {
        return Files.readString(directory.resolve("output"));
    }

    private Process spawn(List<String> command, Path output) throws IOException {
        ProcessBuilder builder = new ProcessBuilder(command).directory(directory.toFile());
        builder.environment().keySet().removeIf(name -> name.startsWith("FERRYMQ_") || name.startsWith("MQ"));
        builder.environment().put("JAVA_ARGS_APPEND", "-Djava.net.preferIPv4Stack=true");
        return builder.redirectErrorStream(true).redirectOutput(output.toFile()).start();
    }

    /** Kills it. */
    @Override
    public final void close() {
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
    }
}
