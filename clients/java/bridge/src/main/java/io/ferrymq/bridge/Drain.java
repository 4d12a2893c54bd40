package io.ferrymq.bridge;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import javax.transaction.xa.XAResource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Runs the routes until their sources are empty.
 *
 * @param name of the transaction manager, with which its global ids end
 * @param timeout after which a broker returns the messages of a transaction that was cut off before its prepare
 */
record Drain(List<Mover> movers, List<Callable<XAResource>> resources, String name, Duration timeout) {
    private static final Logger LOG = LoggerFactory.getLogger(Drain.class);
    /** Also covers the interval at which a broker looks for expired transactions. */
    private static final Duration PAUSE = Duration.ofSeconds(2);
    private static final int INCOMPLETE = 3;

    /** Prints the counts, and returns the exit status. */
    int run() throws Exception {
        try (ExecutorService threads = Executors.newCachedThreadPool()) {
            // A source is empty only if no message comes while no transaction can return one.
            for (boolean isEmpty = false; !isEmpty;) {
                while (hasBranches()) {
                    Thread.sleep(PAUSE);
                }
                long start = System.currentTimeMillis();
                isEmpty = true;
                for (Future<Boolean> hasReceived : threads.invokeAll(movers.stream().<Callable<Boolean>>map(mover -> mover::run).toList())) {
                    isEmpty &= !hasReceived.get();
                }
                // A busy broker may deliver nothing for a while, so a browser must agree.
                isEmpty = isEmpty && movers.stream().allMatch(mover -> mover.failedAt() + timeout.plus(PAUSE).toMillis() < start
                        && mover.route().source().count(mover.route().from()) == 0);
            }
        }
        boolean isComplete = true;
        for (Mover mover : movers) {
            isComplete &= report(mover.route());
        }
        return isComplete ? 0 : INCOMPLETE;
    }

    private boolean hasBranches() {
        try {
            for (Callable<XAResource> resource : resources) {
                if (Stream.ofNullable(resource.call().recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN)).flatMap(Stream::of)
                        .anyMatch(xid -> new String(xid.getGlobalTransactionId(), StandardCharsets.UTF_8).endsWith(name))) {
                    return true;
                }
            }
            return false;
        } catch (Exception failure) {
            LOG.warn("cannot list the prepared branches, and will try again: {}", failure.toString());
            return true;
        }
    }

    private static boolean report(Mover.Route route) throws IOException {
        Ledger.Counts counts = route.ledger().total();
        long left = route.source().count(route.from());
        System.out.printf("%s: %d taken, %d set aside on %s, %d left. %s: %d stored, %d on the queue%n",
                route.from(), counts.moved() + counts.setAside(), counts.setAside(), route.aside(), left, route.to(), counts.moved(), route.target().count(route.to()));
        return left == 0 && counts.setAside() == 0;
    }
}
