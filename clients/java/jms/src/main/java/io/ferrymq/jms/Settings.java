package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Ccdt;
import java.util.concurrent.CompletableFuture;

/**
 * What a factory's properties were when it made a connection. Times are in milliseconds, and {@code reconnect} may be null.
 *
 * @param stopped completes when the application stops
 */
record Settings(Ccdt ccdt, String queueManager, TlsFiles tls, SignIn signIn, String application, boolean isXa, String reconnect,
        long reconnectTimeout, int heartbeatTimeout, long inDoubtTimeout, CompletableFuture<Void> stopped) {
    /** A name, or a group with its asterisk. */
    String virtualHost() {
        return queueManager.isEmpty() ? "*" : queueManager;
    }
}
