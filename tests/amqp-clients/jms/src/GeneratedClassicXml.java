import java.util.function.Consumer;
import java.util.function.UnaryOperator;

/** Generates an activemq.xml, and a destination to probe for each entry. */
final class GeneratedClassicXml {
    private static final String BROKER = """
            <beans xmlns="http://www.springframework.org/schema/beans">
            <broker xmlns="http://activemq.apache.org/schema/core" persistent="false" useJmx="false" advisorySupport="false" schedulerSupport="true" useShutdownHook="false">
            <destinationPolicy><policyMap>%s</policyMap></destinationPolicy>
            %s
            <transportConnectors><transportConnector name="openwire" uri="tcp://127.0.0.1:0"/></transportConnectors>
            </broker>
            </beans>
            """;

    private final Dice dice;
    private final Consumer<Probe> probes;

    private GeneratedClassicXml(Dice dice, Consumer<Probe> probes) {
        this.dice = dice;
        this.probes = probes;
    }

    static String generate(Dice dice, int policies, Consumer<Probe> probes) {
        GeneratedClassicXml file = new GeneratedClassicXml(dice, probes);
        int inPlugin = dice.oneIn(4) ? 0 : policies / 2;
        String plugin = inPlugin == 0 ? "" : file.plugin(inPlugin);
        return BROKER.formatted(file.table("policyEntries", policies - inPlugin, false, file::policyEntry), plugin);
    }

    private String plugin(int policies) {
        return "<plugins><redeliveryPlugin" + sometimes(8, "fallbackToDeadLetter", false) + sometimes(8, "sendToDlqIfMaxRetriesExceeded", false)
                + "><redeliveryPolicyMap><redeliveryPolicyMap>" + table("redeliveryPolicyEntries", policies, true, this::redeliveryPolicy)
                + "</redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin></plugins>";
    }

    private String table(String name, int size, boolean isPlugin, UnaryOperator<String> entry) {
        boolean hasDefault = dice.oneIn(2);
        StringBuilder entries = new StringBuilder();
        for (int number = 0; number < size; number++) {
            boolean isTopic = dice.oneIn(2);
            String pattern = number == 0 && dice.oneIn(2) ? ">" : Probe.pattern(dice, ">");
            String list = dice.oneIn(8) ? Probe.pattern(dice, ">") + "," + pattern : pattern;
            entries.append(entry.apply(sometimes(1, isTopic ? "topic" : "queue", list))).append('\n');
            Probe probe = Probe.matching(dice, pattern, isTopic, true);
            boolean leavesItToPlugin = isPlugin && probe.kind() != Probe.Kind.NON_DURABLE && !dice.oneIn(4);
            probes.accept(new Probe(probe.name(), probe.kind(), probe.persistent(), !leavesItToPlugin));
            // An entry must not apply to the other kind of destination.
            if (dice.oneIn(4)) {
                probes.accept(Probe.matching(dice, pattern, !isTopic, true));
            }
        }
        return "<" + name + ">\n" + entries + "</" + name + ">" + (hasDefault ? "<defaultEntry>" + entry.apply("") + "</defaultEntry>" : "");
    }

    private String policyEntry(String destination) {
        String persistence = sometimes(2, "processNonPersistent", !dice.oneIn(4));
        String strategy = switch (dice.below(12)) {
            case 0, 1 -> "";
            case 2 -> "<discarding/>";
            case 3 -> "<sharedDeadLetterStrategy" + persistence + "/>";
            case 4, 5 -> "<sharedDeadLetterStrategy" + persistence + "><deadLetterQueue><queue physicalName=\"dead-" + dice.below(4)
                    + "\"/></deadLetterQueue></sharedDeadLetterStrategy>";
            default -> "<individualDeadLetterStrategy" + persistence
                    + sometimes(2, "queuePrefix", dice.of("DLQ.", "dead_")) + sometimes(4, "queueSuffix", ".failed")
                    + (dice.oneIn(4) ? " topicPrefix=\"\" topicSuffix=\".DLQ\"" : sometimes(2, "topicPrefix", dice.of("DLQ.", "dead.topic.")))
                    + sometimes(5, "useQueueForQueueMessages", !dice.oneIn(3)) + sometimes(5, "useQueueForTopicMessages", !dice.oneIn(3))
                    + sometimes(4, "destinationPerDurableSubscriber", dice.oneIn(2)) + "/>";
        };
        return "<policyEntry" + destination + ">" + (strategy.isEmpty() ? "" : "<deadLetterStrategy>" + strategy + "</deadLetterStrategy>") + "</policyEntry>";
    }

    /** The plugin refuses delays below a second. */
    private String redeliveryPolicy(String destination) {
        return "<redeliveryPolicy" + destination + sometimes(1, "maximumRedeliveries", dice.below(4)) + sometimes(3, "initialRedeliveryDelay", 1100)
                + sometimes(3, "useExponentialBackOff", true) + sometimes(1, "maximumRedeliveryDelay", 1500) + sometimes(4, "useCollisionAvoidance", true) + "/>";
    }

    private String sometimes(int oneIn, String attribute, Object value) {
        return dice.oneIn(oneIn) ? " " + attribute + "=\"" + value + "\"" : "";
    }
}
