package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.Queue;
import java.io.IOException;
import java.util.List;
import java.util.Random;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Kills the {@link TransferService} and the active replica at each step of two-phase commit. FERRYMQ_XA_KILLS asks for more than one round. */
class Transfers {
    private static final List<String> MANAGERS = List.of("narayana", "atomikos");

    private final Random random = new Random(1);
    private Process service;
    private int kills;

    @Test
    @Timeout(value = 1, unit = TimeUnit.DAYS)
    void rowsAndMessagesAgree() throws Exception {
        int wanted = Integer.parseInt(System.getenv().getOrDefault("FERRYMQ_XA_KILLS", "1"));
        activeNode();
        for (int round = 0; kills < wanted; round++) {
            for (String manager : MANAGERS) {
                run(manager, round);
                System.out.println(manager + ": rows and messages agree after " + kills + " kills");
            }
        }
    }

    private void run(String manager, int round) throws Exception {
        Queue in = Site.queue("");
        Queue out = Site.queue("");
        ProcessBuilder command = Site.java(TransferService.class.getName(), manager, in.toString(), out.toString(), Boolean.toString(round % 4 == 0 || round % 4 == 3))
                .redirectError(ProcessBuilder.Redirect.INHERIT);
        List<Integer> amounts = IntStream.rangeClosed(1, 2 * TransferService.STEPS.size()).boxed().toList();
        Site.put(in, amounts.stream().map(Object::toString).toArray(String[]::new));
        for (String step : TransferService.STEPS) {
            if (round > 0 || !isReplicaStep(manager, step)) {
                service = command.start();
                assertEquals(step, ask(step));
                service.destroyForcibly().waitFor();
                kills++;
            }
        }
        service = command.start();
        for (String step : TransferService.STEPS) {
            // Every second round kills during the call that follows the step.
            if (round > 0 || isReplicaStep(manager, step)) {
                killReplicaAt(step, round % 2 == 1);
            }
        }
        assertEquals(amounts.toString(), ask("settle"), "the rows");
        service.destroyForcibly().waitFor();
        assertEquals(amounts, Site.drain(out).stream().map(Integer::valueOf).sorted().toList(), "the receipts");
        assertEquals(List.of(), Site.drain(in));
    }

    /** In the first round, each step kills the replica under one manager, and the service under the other. */
    private static boolean isReplicaStep(String manager, String step) {
        return TransferService.STEPS.indexOf(step) % 2 == MANAGERS.indexOf(manager);
    }

    private void killReplicaAt(String step, boolean races) throws Exception {
        String node = activeNode();
        assertEquals(step, ask(step));
        if (races) {
            tell("");
            Thread.sleep(random.nextInt(5));
        }
        Site.harness("kill", node);
        kills++;
        if (!races) {
            tell("");
        }
        Site.factory().createConnection().close();
        Site.harness("start", node);
    }

    /** Waits until all replicas are in sync. */
    private static String activeNode() throws Exception {
        String status = Site.ferrymq("replica", "status", "QM1", "--wait");
        Matcher active = Pattern.compile("node(\\d)\\s+active").matcher(status);
        assertTrue(active.find(), status);
        return active.group(1);
    }

    private void tell(String line) throws IOException {
        service.outputWriter().append(line).append('\n').flush();
    }

    private String ask(String line) throws IOException {
        tell(line);
        return service.inputReader().lines().filter(it -> it.startsWith("> ")).findFirst().orElse("> the service has ended").substring(2);
    }
}
