package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Ccdt;

/** What a factory's properties were when it made a connection. Times are in milliseconds, and {@code reconnect} may be null. */
record Settings(Ccdt ccdt, String queueManager, TlsFiles tls, boolean isXa, String reconnect, long reconnectTimeout, int heartbeatTimeout, long inDoubtTimeout) {
    /** A name, or a group with its asterisk. */
    String virtualHost() {
        return queueManager.isEmpty() ? "*" : queueManager;
    }
}
