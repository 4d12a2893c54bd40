import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;

/** The node under test, with an imported configuration until it is closed. */
final class ImportedNode implements Broker {
    private static final Pattern STATUS = Pattern.compile("\\sQUEUE\\((.*?)\\).*?CURDEPTH\\((\\d+)\\)", Pattern.DOTALL);
    private static final Pattern ANY_DELAY = Pattern.compile("\\sDELAYS\\([^)]*[1-9]");

    private final ImportReport report;

    ImportedNode(String product, Path configuration) throws Exception {
        Process process = new ProcessBuilder(System.getenv("FERRYMQ_BIN"), "config", "import", "--from", product, configuration.toString())
                .redirectErrorStream(true).start();
        report = new ImportReport(new String(process.getInputStream().readAllBytes(), UTF_8));
        process.waitFor();
    }

    ImportReport report() {
        return report;
    }

    @Override
    public ConnectionFactory factory(boolean clientRedelivers) {
        return Node.factory();
    }

    @Override
    public boolean isBusy() throws Exception {
        return queuesInUse().stream().map(queue -> queue.group(1))
                .anyMatch(name -> name.startsWith("SYSTEM.MANAGED.") || !name.startsWith("SYSTEM.") && !Broker.isForDeadLetters(name));
    }

    @Override
    public void findDeadLetters(BiConsumer<Object, String> found) throws Exception {
        try (JMSContext context = Node.factory().createContext(JMSContext.SESSION_TRANSACTED)) {
            for (MatchResult queue : queuesInUse()) {
                if (Broker.isForDeadLetters(queue.group(1))) {
                    JMSConsumer consumer = context.createConsumer(context.createQueue(queue.group(1)));
                    for (int left = Integer.parseInt(queue.group(2)); left > 0; left--) {
                        found.accept(consumer.receive(Node.PATIENCE).getStringProperty(Probe.ID), queue.group(1));
                        context.commit();
                    }
                }
            }
        }
    }

    @Override
    public void close() throws Exception {
        List<String> commands = new ArrayList<>();
        report.patterns().forEach(pattern -> commands.add(0, "DELETE REDELIVERY('" + pattern + "')"));
        if (report.toString().contains("ALTER QMGR SUBDLQ(TOPIC)")) {
            commands.add("ALTER QMGR SUBDLQ(SUB)");
        }
        Node.mqsc(commands.toArray(String[]::new));
    }

    /** Whether the probe's policy delays a failed message and delivers others meanwhile. */
    static boolean letsOthersPass(Probe probe) throws Exception {
        String policy = Node.mqsc("DISPLAY REDELIVERY('*') EFFECTIVE('" + probe.policyName() + "')");
        return policy.contains("ORDER(RELAXED)") && ANY_DELAY.matcher(policy).find();
    }

    private static List<MatchResult> queuesInUse() throws Exception {
        return STATUS.matcher(Node.mqsc("DISPLAY QSTATUS(*) CURDEPTH")).results().filter(queue -> !"0".equals(queue.group(2))).toList();
    }
}
