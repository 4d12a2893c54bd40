import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.FutureTask;
import java.util.function.Consumer;

/** Runs generated configurations on Artemis and on Classic and, imported, on the node. The arguments are a range of seeds, such as "1-20", and the products. */
final class CompareImports {
    private static final int POLICIES_PER_FILE = 10;
    private static final int ROUNDS = 15;

    private final ImportReport report;
    private final Map<Probe, ProbeRun.Outcome> ours;
    private final Map<Probe, ProbeRun.Outcome> theirs;

    private CompareImports(ImportedNode node, Broker broker, Collection<Probe> probes) throws Exception {
        report = node.report();
        FutureTask<Map<Probe, ProbeRun.Outcome>> reference = new FutureTask<>(() -> ProbeRun.all(broker, probes));
        new Thread(reference).start();
        ours = Map.copyOf(ProbeRun.all(node, probes));
        theirs = reference.get();
    }

    public static void main(String[] arguments) throws Exception {
        // The threads of the brokers would keep the JVM alive.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        String[] ends = arguments[0].split("-");
        List<Boolean> results = new ArrayList<>();
        for (String product : List.of(arguments).subList(1, arguments.length)) {
            for (long seed = Long.parseLong(ends[0]); seed <= Long.parseLong(ends[ends.length - 1]); seed++) {
                results.add(agrees(product, seed));
            }
        }
        System.exit(results.isEmpty() || results.contains(false) ? 1 : 0);
    }

    private static boolean agrees(String product, long seed) throws Exception {
        boolean isArtemis = "artemis".equals(product);
        Dice dice = new Dice(seed);
        // On Artemis a name is either a queue or a topic.
        Map<String, Probe> probes = new LinkedHashMap<>();
        Consumer<Probe> add = probe -> probes.putIfAbsent(probe.name() + (isArtemis || probe.kind() == Probe.Kind.QUEUE), probe);
        String xml = isArtemis ? GeneratedArtemisXml.generate(dice, POLICIES_PER_FILE, add) : GeneratedClassicXml.generate(dice, POLICIES_PER_FILE, add);
        add.accept(Probe.matching(dice, "other.queue", false, true));
        add.accept(Probe.matching(dice, "other.topic", true, true));
        Path file = Files.writeString(Files.createTempFile(product, ".xml"), xml);
        try (Broker broker = isArtemis ? new Artemis(file) : new Classic(file); ImportedNode node = new ImportedNode(product, file)) {
            CompareImports comparison = new CompareImports(node, broker, probes.values());
            for (int round = 1; round < ROUNDS && node.report().hasNoRefusal() && !comparison.unexplained().isEmpty(); round++) {
                comparison.repeat(broker);
            }
            probes.values().forEach(probe -> System.out.println(product + " " + seed + " " + comparison.describe(probe)));
            boolean agrees = node.report().hasNoRefusal() && comparison.unexplained().isEmpty();
            if (!agrees) {
                System.out.println("FERRYMQ_IMPORT_SEEDS=" + seed + " fails for this file:\n" + xml + node.report());
            }
            return agrees;
        } finally {
            Files.delete(file);
        }
    }

    /** The other brokers' counters lag, so their results vary. The node runs each probe once. */
    private void repeat(Broker broker) throws Exception {
        unexplained().forEach(probe -> System.out.println("Repeating " + describe(probe)));
        theirs.putAll(ProbeRun.all(broker, unexplained()));
    }

    private List<Probe> unexplained() {
        return ours.keySet().stream().filter(probe -> explanations(probe).contains(Optional.empty())).toList();
    }

    /** One element for each difference. */
    private List<Optional<String>> explanations(Probe probe) {
        ProbeRun.Outcome here = ours.get(probe);
        ProbeRun.Outcome there = theirs.get(probe);
        List<Optional<String>> remarks = new ArrayList<>();
        if (here.attempts() != there.attempts()) {
            remarks.add(report.ofAttempts(probe, there.attempts(), here.attempts()));
        }
        if (here.isPassed() != there.isPassed()) {
            remarks.add(report.ofOrder(probe, here.isPassed()));
        }
        if (!here.queues().equals(there.queues())) {
            remarks.add(report.ofDestination(probe, there.queues(), here.queues()));
        }
        return remarks;
    }

    private String describe(Probe probe) {
        List<String> remarks = explanations(probe).stream().map(remark -> "\n    " + remark.orElse("NOT IN THE REPORT")).toList();
        return probe + (remarks.isEmpty() ? " agrees: " : " there: " + theirs.get(probe) + " here: ") + ours.get(probe) + String.join("", remarks);
    }
}
