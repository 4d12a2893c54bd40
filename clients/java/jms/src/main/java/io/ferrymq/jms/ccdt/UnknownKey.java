package io.ferrymq.jms.ccdt;

import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.ToDoubleFunction;
import java.util.stream.Stream;

/**
 * A key that the format does not have.
 *
 * @param isSecurity it may stand for a security setting, so that ignoring it is not safe
 * @param meant the paths of the keys that it resembles
 */
record UnknownKey(String path, String advice, boolean isSecurity, List<String> meant) {
    private static final double SIMILARITY_MIN = 0.75;
    private static final int ABBREVIATION_MIN = 6;
    private static final Map<String, String> SECURITY_PLACES = Map.of(
            "transmissionSecurity", "directly in the entry",
            "exits", "directly in the entry",
            "cipherSpecification", "in transmissionSecurity",
            "certificatePeerName", "in transmissionSecurity");

    static UnknownKey of(String parent, String key, Collection<String> known) {
        String shown = Schema.shown(key);
        List<String> meant = similar(shown.toLowerCase(Locale.ROOT), known);
        Optional<String> security = meant.stream().filter(SECURITY_PLACES::containsKey).findFirst();
        String advice = security.filter(name -> !known.contains(name))
                .map(name -> name + " belongs " + SECURITY_PLACES.get(name))
                .orElse("expected " + String.join(" or ", meant.isEmpty() ? known : meant));
        // Any key among the exits may name one that the channel relies on.
        boolean isSecurity = security.isPresent() || parent.contains(".exits");
        return new UnknownKey(parent + "." + shown, "unknown key; " + advice, isSecurity, meant.stream().map(name -> parent + "." + name).toList());
    }

    private static List<String> similar(String key, Collection<String> known) {
        Map<String, String> names = new LinkedHashMap<>();
        Stream.concat(known.stream(), SECURITY_PLACES.keySet().stream().sorted()).forEach(name -> names.put(name.toLowerCase(Locale.ROOT), name));
        names.put("sslciph", "cipherSpecification");
        names.put("sslpeer", "certificatePeerName");
        ToDoubleFunction<String> similarity = name -> 2.0 * matching(name, key) / (name.length() + key.length());
        String best = Collections.max(names.keySet(), Comparator.comparingDouble(similarity).thenComparing(Comparator.naturalOrder()));
        if (similarity.applyAsDouble(best) >= SIMILARITY_MIN) {
            return List.of(names.get(best));
        }
        return names.keySet().stream().filter(name -> key.length() >= ABBREVIATION_MIN && name.contains(key)).map(names::get).toList();
    }

    /** Ratcliff and Obershelp: the longest common part, and likewise on each side of it. */
    private static int matching(String one, String other) {
        String longest = "";
        for (int start = 0; start < one.length(); start++) {
            for (int end = start + longest.length() + 1; end <= one.length() && other.contains(one.substring(start, end)); end++) {
                longest = one.substring(start, end);
            }
        }
        int length = longest.length();
        int here = one.indexOf(longest);
        int there = other.indexOf(longest);
        return length == 0 ? 0
                : length + matching(one.substring(0, here), other.substring(0, there)) + matching(one.substring(here + length), other.substring(there + length));
    }
}
