package io.ferrymq.jms;

import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Threads for calls that block. No task waits for another's thread, and idle threads end. */
final class Background {
    private static final long IDLE_SECONDS = 5;

    static final Executor THREADS = new ThreadPoolExecutor(0, Integer.MAX_VALUE, IDLE_SECONDS, TimeUnit.SECONDS, new SynchronousQueue<>(), task -> {
        Thread thread = new Thread(task, "ferrymq-background");
        thread.setDaemon(true);
        return thread;
    });

    private Background() {}
}
