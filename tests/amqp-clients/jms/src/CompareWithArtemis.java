import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.LongStream;

/** Runs generated programs against the node and against Artemis. The argument is a list of seeds and ranges, such as "1-20,317". */
final class CompareWithArtemis {
    /** Artemis answers some calls before they take effect, so its results vary. The node has one attempt. */
    private static final int ARTEMIS_ATTEMPTS = 5;
    /** Programs share no destination, and mostly wait for answers. */
    private static final int PROGRAMS_AT_ONCE = 8;

    private CompareWithArtemis() {}

    public static void main(String[] arguments) throws Exception {
        // The threads of Artemis would keep the JVM alive.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        String artemis = new Artemis(Path.of("artemis.xml")).url();
        ExecutorService threads = Executors.newFixedThreadPool(PROGRAMS_AT_ONCE);
        List<Future<Boolean>> programs = new ArrayList<>();
        for (String range : arguments[0].split(",")) {
            String[] ends = range.split("-");
            LongStream.rangeClosed(Long.parseLong(ends[0]), Long.parseLong(ends[ends.length - 1]))
                    .forEach(seed -> programs.add(threads.submit(() -> agrees(seed, artemis))));
        }
        int differences = 0;
        for (Future<Boolean> program : programs) {
            differences += program.get() ? 0 : 1;
        }
        System.out.println(differences + " of " + programs.size() + " programs differ");
        System.exit(programs.isEmpty() || differences > 0 ? 1 : 0);
    }

    private static boolean agrees(long seed, String artemis) throws Exception {
        Transcript ours = GeneratedProgram.run(seed, System.getenv("AMQP_URL"), line -> false);
        // Artemis may not agree by being late with a message that it has shown before.
        Set<Integer> shown = new HashSet<>();
        for (int attempt = 1; ; attempt++) {
            Transcript theirs = GeneratedProgram.run(seed, artemis, line -> ours.hasMessageAt(line) || shown.contains(line));
            int first = ours.mismatch(theirs);
            if (first < 0) {
                System.out.println("Seed " + seed + " agrees in " + ours.lines().size() + " lines");
                return true;
            }
            if (attempt == ARTEMIS_ATTEMPTS) {
                List<String> report = new ArrayList<>(ours.lines().subList(0, first));
                ours.lines().stream().skip(first).limit(2).forEach(line -> report.add("FerryMQ: " + line));
                theirs.lines().stream().skip(first).limit(2).forEach(line -> report.add("Artemis: " + line));
                System.out.println("FERRYMQ_JMS_SEEDS=" + seed + " differs after these steps:\n" + String.join("\n", report));
                return false;
            }
            System.out.println("Repeating seed " + seed + " on Artemis; line " + first + " was " + theirs.lines().stream().skip(first).limit(1).toList());
            if (theirs.hasMessageAt(first)) {
                shown.add(first);
            }
        }
    }
}
