/**
 * A destination that gets two messages. Its consumer always rolls back the first.
 *
 * @param clientRedelivers false turns off the redeliveries of Classic's client
 */
record Probe(String name, Kind kind, boolean persistent, boolean clientRedelivers) {
    /** The message property that identifies one run of a probe. */
    static final String ID = "probe";

    enum Kind { QUEUE, DURABLE, NON_DURABLE }

    /** The name that the node's policies match. */
    String policyName() {
        return (kind == Kind.QUEUE ? "" : "SYSTEM.TOPIC.") + name;
    }

    /** Few words, so that patterns overlap. Artemis ranks patterns by their length. */
    static String word(Dice dice) {
        return dice.of("eu", "pay", "prices", "order-events", "notifications_and_mail");
    }

    /** A pattern in which `rest` stands for any number of words. */
    static String pattern(Dice dice, String rest) {
        StringBuilder pattern = new StringBuilder(dice.oneIn(8) ? "*" : word(dice));
        for (int more = dice.below(3); more > 0; more--) {
            pattern.append('.').append(dice.oneIn(5) ? "*" : word(dice));
        }
        return pattern + (dice.oneIn(2) ? "." + rest : "");
    }

    /** A probe whose name matches the pattern. */
    static Probe matching(Dice dice, String pattern, boolean isTopic, boolean clientRedelivers) {
        String name = pattern.replaceFirst("^[#>]", "*.>").replaceFirst("\\.?[#>]", dice.of("", ".*", ".*", ".*.*"));
        while (name.contains("*")) {
            name = name.replaceFirst("\\*", dice.oneIn(4) ? "other" : word(dice));
        }
        return new Probe(name, isTopic ? dice.of(Kind.DURABLE, Kind.DURABLE, Kind.NON_DURABLE) : Kind.QUEUE, !dice.oneIn(4), clientRedelivers);
    }
}
