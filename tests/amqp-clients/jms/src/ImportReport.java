import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;

/**
 * The report of `config import`. A remark explains a difference only if it is below the command that sets the attribute for the destination, and describes
 * what the broker did. A remark that another entry may apply explains any value of the attributes concerned.
 */
final class ImportReport {
    private static final Pattern COMMAND = Pattern.compile("accepted +(?:DEFINE|ALTER) REDELIVERY\\('(.*?)'\\)([^:\\n]*).*((?:\\n +differs in .*)*)");

    private final String text;
    private final List<MatchResult> commands;

    ImportReport(String text) {
        this.text = text;
        commands = COMMAND.matcher(text).results().toList();
    }

    boolean hasNoRefusal() {
        return text.strip().endsWith(", 0 wrong");
    }

    List<String> patterns() {
        return commands.stream().map(command -> command.group(1)).distinct().toList();
    }

    /** The remark that explains different numbers of attempts. */
    Optional<String> ofAttempts(Probe probe, int theirs, int ours) {
        return find(probe, "MAXFAIL", "attempts", remark -> remark.contains(" times, not " + ours + ".")
                && (probe.clientRedelivers() ? remark.contains(" " + theirs + " times,") : theirs == 1 && remark.contains(" once ")));
    }

    /** The remark that explains why the good message passed the bad one on only one broker. */
    Optional<String> ofOrder(Probe probe, boolean isPassedHere) {
        return find(probe, "INITDELAY", "order", remark -> isPassedHere && remark.endsWith("ORDER(STRICT)"))
                // Nothing passes a message with one attempt, so an uncertain MAXFAIL explains it too.
                .or(() -> find(probe, "MAXFAIL", "order", remark -> false));
    }

    /** The remark that explains different dead-letter queues. */
    Optional<String> ofDestination(Probe probe, Set<String> theirs, Set<String> ours) {
        Predicate<String> explains = remark -> {
            if (theirs.isEmpty()) {
                return remark.contains(" discards ") || remark.contains(" to a topic");
            }
            if (remark.contains("CLIENTID:NAME")) {
                return theirs.stream().allMatch(queue -> ours.contains(queue.replaceFirst("\\.client\\d+:run\\d+", "")));
            }
            return !ours.isEmpty() && theirs.stream().allMatch(queue -> ours.contains(queue) || remark.contains("'" + queue + "'"));
        };
        return find(probe, "DLQMODE", "destination", explains).or(() -> theirs.isEmpty() || ours.isEmpty() ? find(probe, "MAXFAIL", "destination", explains) : Optional.empty());
    }

    private Optional<String> find(Probe probe, String keyword, String subject, Predicate<String> explains) {
        String name = "." + probe.policyName();
        // The most specific pattern comes last.
        return commands.stream().filter(command -> command.group(2).contains(keyword) && name.matches(regex(command.group(1))))
                .reduce((earlier, later) -> later).stream().flatMap(command -> command.group(3).lines()).map(String::strip)
                .filter(remark -> probe.kind() == Probe.Kind.NON_DURABLE || !remark.contains("non-durable"))
                .filter(remark -> probe.kind() == Probe.Kind.DURABLE && probe.persistent() || !remark.contains("persistent publication"))
                .filter(remark -> remark.split(":")[0].contains(subject) && explains.test(remark) || remark.startsWith("differs in precedence") && remark.contains(keyword))
                .findFirst().or(() -> ofAdaptedName(probe, keyword));
    }

    /** The remark of a policy that matches only the queue's adapted name. */
    private Optional<String> ofAdaptedName(Probe probe, String keyword) {
        String name = probe.name();
        boolean isAdapted = probe.kind() == Probe.Kind.QUEUE && (name.contains("-") || name.length() > 48);
        String adapted = "." + name.substring(0, Math.min(name.length(), 31)).replace('-', '_') + ".HASH";
        return commands.stream().filter(command -> isAdapted && command.group(2).contains(keyword))
                .filter(command -> adapted.matches(regex(command.group(1))) && !("." + name).matches(regex(command.group(1))))
                .flatMap(command -> command.group(3).lines()).map(String::strip).filter(remark -> remark.contains("adapted name")).findFirst();
    }

    private static String regex(String pattern) {
        return ("." + pattern).replace(".", "\\.").replace("*", "[^.]+").replace("\\.>", "(\\..*)?");
    }

    @Override
    public String toString() {
        return text;
    }
}
