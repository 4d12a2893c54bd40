package io.ferrymq.jms;

/**
 * Tells the queue manager why a delivery failed. Operators see the text as the cause of the dead letter.
 *
 * <p>The exceptions of a {@code MessageListener} with automatic acknowledgement, and of the Spring Boot starter's listeners, need no call.
 */
public final class FailureCause {
    private static final int LENGTH_MAX = 1024;
    private static final ThreadLocal<String> TEXT = new ThreadLocal<>();

    private FailureCause() {}

    /** Explains this thread's next {@code rollback()} or {@code recover()}, unless it receives or commits first. */
    public static void set(Throwable failure) {
        StringBuilder text = new StringBuilder(failure.toString());
        for (Throwable cause = failure.getCause(); cause != null && text.length() < LENGTH_MAX; cause = cause.getCause()) {
            text.append("; caused by ").append(cause);
        }
        TEXT.set(text.substring(0, Math.min(text.length(), LENGTH_MAX)).replaceAll("[\\p{Cc}\\p{Cs}]+", " "));
    }

    /** Returns null if there is none. */
    static String take() {
        String text = TEXT.get();
        if (text != null) {
            TEXT.remove();
        }
        return text;
    }
}
