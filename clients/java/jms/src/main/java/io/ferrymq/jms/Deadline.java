package io.ferrymq.jms;

import java.util.concurrent.TimeUnit;

/** The end of a wait, on the monotonic clock. */
final class Deadline {
    private static final long PAUSE_MS = 100;

    private final long start = System.nanoTime();
    private final long millis;

    /** A negative time never ends. */
    Deadline(long millis) {
        this.millis = millis < 0 ? Long.MAX_VALUE : millis;
    }

    long leftMillis() {
        return Math.max(0, millis - TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start));
    }

    boolean hasPassed() {
        return leftMillis() == 0;
    }

    /** Waits between two attempts, and returns whether to make another. */
    boolean pause() {
        try {
            Thread.sleep(Math.min(PAUSE_MS, leftMillis()));
            return !hasPassed();
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            return false;
        }
    }
}
