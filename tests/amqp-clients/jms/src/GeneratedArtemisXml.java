import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.function.Consumer;

/** Generates a broker.xml, and a queue and a topic to probe for each address setting. */
final class GeneratedArtemisXml {
    private static final String ADDRESSES = """
            <addresses>
              <address name="DLQ"><anycast><queue name="DLQ"/></anycast></address>
              <address name="dead-letters"><anycast><queue name="dead-letters"/></anycast></address>
              <address name="pay.dead"><anycast><queue name="pay.dead"/></anycast></address>
              <address name="dead.fan"><multicast><queue name="dead.audit"/><queue name="dead.repair"/></multicast></address>
            </addresses>
            """;

    private GeneratedArtemisXml() {}

    static String generate(Dice dice, int policies, Consumer<Probe> probes) throws IOException {
        StringBuilder settings = new StringBuilder();
        for (int number = 0; number < policies; number++) {
            String pattern = number == policies / 2 && !dice.oneIn(4) ? "#" : Probe.pattern(dice, "#");
            pattern = dice.oneIn(10) ? pattern.replace(".#", "#") : pattern;
            settings.append("<address-setting match=\"").append(pattern).append("\">").append(content(dice)).append("</address-setting>\n");
            boolean isTopic = dice.oneIn(2);
            probes.accept(Probe.matching(dice, pattern, isTopic, true));
            probes.accept(Probe.matching(dice, pattern, !isTopic, true));
        }
        return Files.readString(Path.of("artemis.xml")).replace("</core>", ADDRESSES + "<address-settings>\n" + settings + "</address-settings></core>");
    }

    /** No delay is capped at 0: Artemis would still schedule the message, and a race would decide the order. */
    private static String content(Dice dice) {
        boolean createsQueues = dice.oneIn(2);
        return element(!dice.oneIn(4), "max-delivery-attempts", dice.oneIn(15) ? dice.of(-1, 0) : 1 + dice.below(5))
                + element(dice.oneIn(3), "redelivery-delay", dice.of(0, 1000, 1200))
                + (dice.oneIn(4) ? element(true, "max-redelivery-delay", dice.of(900, 900, 1300, 1300)) + element(true, "redelivery-delay-multiplier", dice.of(1.0, 1.5)) : "")
                + element(dice.oneIn(6), "redelivery-collision-avoidance-factor", 0.1)
                + element(!dice.oneIn(4), "dead-letter-address", createsQueues ? "dead.unbound" : dice.of("DLQ", "DLQ", "dead-letters", "pay.dead", "dead.fan", ""))
                + element(!dice.oneIn(4), "auto-create-dead-letter-resources", createsQueues)
                + element(dice.oneIn(4), "dead-letter-queue-prefix", dice.of("DLQ.", "dead_"))
                + element(dice.oneIn(5), "dead-letter-queue-suffix", dice.of("", ".failed"))
                + element(dice.oneIn(8), "address-full-policy", "BLOCK");
    }

    private static String element(boolean isPresent, String name, Object value) {
        return isPresent ? "<" + name + ">" + value + "</" + name + ">" : "";
    }
}
