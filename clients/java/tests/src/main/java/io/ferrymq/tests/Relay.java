package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.Connection;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionListener;

/** A TCP relay to a node, which can lose either direction. It has the node's IP address, for the certificate's sake. */
final class Relay implements AutoCloseable {
    private final ServerSocket server;
    private final List<Socket> clients = new CopyOnWriteArrayList<>();
    private final List<Socket> nodes = new CopyOnWriteArrayList<>();
    private final Set<Socket> muted = ConcurrentHashMap.newKeySet();
    private final Semaphore losses = new Semaphore(0);
    private final Semaphore arrivals = new Semaphore(0);
    private final AtomicInteger answersUntilCut = new AtomicInteger();
    private volatile InetSocketAddress target;

    Relay() throws IOException {
        target = Site.listener(1, "mq");
        server = new ServerSocket(0, 50, target.getAddress());
        Site.inBackground(() -> {
            while (true) {
                relay(server.accept(), target);
                arrivals.release();
            }
        });
    }

    private void relay(Socket client, InetSocketAddress to) throws IOException {
        if (to == null) {
            client.close();
            return;
        }
        Socket node = new Socket(to.getAddress(), to.getPort());
        clients.add(client);
        nodes.add(node);
        Site.inBackground(() -> copy(client, node));
        Site.inBackground(() -> copy(node, client));
    }

    private Void copy(Socket from, Socket to) throws IOException {
        try (from; to) {
            to.setTcpNoDelay(true);
            byte[] buffer = new byte[16_384];
            for (int length = from.getInputStream().read(buffer); length >= 0; length = from.getInputStream().read(buffer)) {
                if (nodes.contains(from) && answersUntilCut.decrementAndGet() == 0) {
                    break;
                }
                if (muted.contains(from)) {
                    losses.release();
                } else {
                    to.getOutputStream().write(buffer, 0, length);
                }
            }
        }
        return null;
    }

    InetSocketAddress address() {
        return (InetSocketAddress) server.getLocalSocketAddress();
    }

    FerryXAConnectionFactory factory() throws IOException {
        return Site.factory(Site.table(Site.entry(address(), "CN=QM1")), "QM1");
    }

    /** For later connections. Null refuses them. */
    void leadTo(InetSocketAddress next) {
        target = next;
    }

    void loseAnswers() {
        muted.addAll(nodes);
    }

    void loseRequests() {
        muted.addAll(clients);
    }

    void awaitLoss() throws InterruptedException {
        assertTrue(losses.tryAcquire(Site.PATIENCE, TimeUnit.MILLISECONDS));
    }

    void cut() throws IOException {
        for (Socket client : clients) {
            client.close();
        }
    }

    /** Returns when a client has come back, whether or not the node admits it. */
    void cutAndAwaitAttempt() throws IOException, InterruptedException {
        arrivals.drainPermits();
        cut();
        assertTrue(arrivals.tryAcquire(Site.PATIENCE, TimeUnit.MILLISECONDS));
    }

    /** Returns when the connection is restored. */
    void interrupt(Connection connection) throws Exception {
        CompletableFuture<URI> restored = new CompletableFuture<>();
        Object listener = Proxy.newProxyInstance(Thread.currentThread().getContextClassLoader(), new Class<?>[] {JmsConnectionListener.class},
                (proxy, method, arguments) -> "onConnectionRestored".equals(method.getName()) && restored.complete((URI) arguments[0]));
        ((JmsConnection) connection).addConnectionListener((JmsConnectionListener) listener);
        cut();
        restored.get(Site.PATIENCE, TimeUnit.MILLISECONDS);
    }

    /** As {@link #interrupt}, and cuts again in place of the node's answer with that number. Returns false if there were fewer. */
    boolean interruptTwice(Connection connection, int answer) throws Exception {
        answersUntilCut.set(answer);
        interrupt(connection);
        return answersUntilCut.getAndSet(0) <= 0;
    }

    @Override
    public void close() throws IOException {
        server.close();
        cut();
    }
}
