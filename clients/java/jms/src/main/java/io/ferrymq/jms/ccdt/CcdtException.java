package io.ferrymq.jms.ccdt;

import jakarta.jms.JMSException;

/** A table cannot be read, or has no entry for a queue manager. */
public final class CcdtException extends JMSException {
    private static final long serialVersionUID = 1L;

    private final String path;

    CcdtException(String text) {
        this("", text);
    }

    CcdtException(String path, String text) {
        super(path.isEmpty() ? text : path + ": " + text, "2278");
        this.path = path;
    }

    CcdtException(int reason, String text, Throwable cause) {
        super(text, Integer.toString(reason));
        path = "";
        initCause(cause);
    }

    /** The JSON path of the fault, or blank. */
    String path() {
        return path;
    }
}
