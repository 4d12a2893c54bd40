package io.ferrymq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.TransactionRolledBackException;
import java.util.Set;

/** The reason codes that the library gives or acts on. They are the error codes of its exceptions. */
final class Reason {
    static final String BACKED_OUT = "2003";
    static final String CONNECTION_BROKEN = "2009";
    static final String DATA_LENGTH_ERROR = "2010";
    static final String NOT_AUTHORIZED = "2035";
    static final String Q_MGR_NAME_ERROR = "2058";
    static final String Q_MGR_NOT_AVAILABLE = "2059";
    static final String CLIENT_CONN_ERROR = "2278";
    static final String FUNCTION_NOT_SUPPORTED = "2298";
    static final String KEY_REPOSITORY_ERROR = "2381";
    static final String SSL_INITIALIZATION_ERROR = "2393";
    static final String SSL_PEER_NAME_MISMATCH = "2398";
    static final String HOST_NOT_AVAILABLE = "2538";
    static final String STANDBY_Q_MGR = "2543";
    static final String RECONNECT_QMID_MISMATCH = "2546";
    static final String RECONNECT_TIMED_OUT = "2556";
    static final String IN_DOUBT = "9002";
    static final String XID_UNKNOWN = "9024";
    static final String XID_IN_USE = "9025";
    static final String HEURISTIC_COMMIT = "9026";
    static final String HEURISTIC_BACKOUT = "9027";

    /** What a connect can meet while the active replica changes. The numbers mean quiescing, stopping and no quorum. */
    static final Set<String> OF_FAILOVER = Set.of(STANDBY_Q_MGR, HOST_NOT_AVAILABLE, Q_MGR_NOT_AVAILABLE, CONNECTION_BROKEN, IN_DOUBT, "2161", "2162", "9001", "9007");

    private Reason() {}

    /** The code at the start of a node's error. */
    static String of(String text, String otherwise) {
        return text != null && text.matches("(?s)[0-9]{4}[ :].*") ? text.substring(0, 4) : otherwise;
    }

    static JMSException exception(String code, String text, Exception cause) {
        String message = text.startsWith(code) ? text : code + ": " + text;
        JMSException exception = switch (code) {
            case NOT_AUTHORIZED -> new JMSSecurityException(message, code);
            case BACKED_OUT -> new TransactionRolledBackException(message, code);
            default -> new JMSException(message, code);
        };
        exception.setLinkedException(cause);
        exception.initCause(cause);
        return exception;
    }
}
