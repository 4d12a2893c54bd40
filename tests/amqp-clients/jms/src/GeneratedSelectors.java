import java.util.List;

/** Random selectors that match some generated messages. They avoid the forms that docs/reference/activemq.md lists as different on Artemis. */
final class GeneratedSelectors {
    private static final List<String> TEXTS = GeneratedMessages.TEXTS;
    private static final List<String> CORRELATION_IDS = GeneratedMessages.CORRELATION_IDS.stream().filter(id -> !id.startsWith("ID:AMQP_")).toList();

    private final Dice dice;
    /** Artemis hides most headers from a subscription's selector. */
    private final boolean onQueue;

    GeneratedSelectors(Dice dice, boolean onQueue) {
        this.dice = dice;
        this.onQueue = onQueue;
    }

    String selector() {
        return switch (dice.below(8)) {
            case 0 -> "NOT (" + selector() + ")";
            case 1 -> "(" + selector() + ") AND " + condition();
            case 2, 3 -> condition() + dice.of(" OR ", " or ") + selector();
            default -> condition();
        };
    }

    private String condition() {
        String text = dice.oneIn(4) ? "JMSType" : dice.among(GeneratedMessages.TEXT_PROPERTIES);
        String not = dice.of(" ", " NOT ");
        String equality = dice.of(" = ", " <> ");
        return switch (dice.below(onQueue ? 14 : 12)) {
            case 0 -> text + equality + quoted(TEXTS);
            case 1 -> text + not + "IN (" + quoted(TEXTS) + ", " + quoted(TEXTS) + ")";
            case 2 -> text + not + "LIKE " + dice.of("'r%'", "'_ed'", "'%e%'", "'%'", "'gr_n _'", "'50!%!_%' ESCAPE '!'", "'r.d'");
            case 3 -> dice.of(text, "size", "absent", "JMSCorrelationID", "JMSXGroupID") + " IS" + not + "NULL";
            case 4 -> number() + not + "BETWEEN " + dice.below(3) + " AND " + dice.below(8);
            case 5 -> dice.of("urgent", "NOT urgent", "urgent = TRUE", "urgent <> false");
            case 6 -> "JMSCorrelationID" + equality + quoted(CORRELATION_IDS);
            case 7 -> dice.of("JMSXAppID = 'billing'", "JMSXGroupID = 'g0'", "(JMSXGroupID IS NOT NULL AND JMSXGroupSeq > 1)");
            case 8 -> "anything = " + dice.of("7", "'7'", "TRUE");
            case 9 -> "(weight IS NOT NULL AND " + number() + dice.of(equality, " < ") + "weight * 1.0)";
            case 12 -> "JMSDeliveryMode" + equality + dice.of("'PERSISTENT'", "'NON_PERSISTENT'");
            case 13 -> dice.of("JMSExpiration > 0", "JMSExpiration = 0", "JMSTimestamp > 0", "JMSMessageID LIKE 'ID:%:%'");
            default -> number() + dice.of(equality, " < ", " <= ", " > ", " >= ") + dice.of("2", "2.5", "-1", "4", "3E0");
        };
    }

    private String number() {
        String name = dice.of("size", "weight", onQueue ? "JMSPriority" : "size", "number");
        return dice.oneIn(3) ? dice.of(name + " + 1", name + " * 2", name + dice.of(" / 2.0", " / 2E0"), name + " - weight", "-(" + name + " + 0)") : name;
    }

    private String quoted(List<String> texts) {
        return "'" + dice.among(texts).replace("'", "''") + "'";
    }
}
