package io.ferrymq.jms.ccdt;

import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/** Checks the keys and types of a table. A rule is a map for an object, a list for an array, a range, a choice, or a class. */
final class Schema {
    static final int MESSAGE_LENGTH_MAX = 100 << 20;

    private static final int SHOWN_MAX = 60;
    private static final Object TEXT = String.class;
    private static final Object ANY = Object.class;
    private static final Range COUNT = new Range(-1, 999_999_999);
    private static final Object EXIT = keys("name", TEXT, "userData", TEXT);
    private static final Object ENTRY = keys(
            "name", TEXT,
            "type", new Choice("clientConnection"),
            "clientConnection", keys(
                    "connection", List.of(keys("host", TEXT, "port", new Range(1, Address.PORT_MAX))),
                    "queueManager", TEXT,
                    "queueManagerName", TEXT),
            "compression", keys("header", List.of(TEXT), "message", List.of(TEXT)),
            "connectionManagement", keys(
                    "affinity", new Choice("preferred", "none"),
                    "clientWeight", new Range(0, 99),
                    "defaultReconnect", new Choice("yes", "no", "queueManager", "qmgr", "disabled"),
                    "heartbeatInterval", COUNT,
                    "keepAliveInterval", COUNT,
                    "disconnectInterval", COUNT,
                    "sharingConversations", COUNT,
                    "localAddress", List.of(ANY)),
            "exits", keys("security", EXIT, "send", List.of(EXIT), "receive", List.of(EXIT)),
            "general", keys("description", TEXT, "maximumMessageLength", new Range(0, MESSAGE_LENGTH_MAX)),
            "timestamps", keys("altered", TEXT),
            "transmissionSecurity", keys("cipherSpecification", TEXT, "certificateLabel", TEXT, "certificatePeerName", TEXT));

    private final List<UnknownKey> unknown;

    private record Range(int min, int max) {}

    private record Choice(String... words) {}

    private Schema(List<UnknownKey> unknown) {
        this.unknown = unknown;
    }

    /** The document with trimmed texts, standard spellings and no nulls. Unknown keys move to {@code unknown}. */
    static Map<String, Object> check(Object document, List<UnknownKey> unknown) throws CcdtException {
        return Json.object(new Schema(unknown).value(document, keys("$schema", ANY, "channel", List.of(ENTRY)), "$"));
    }

    /** A text of the table, fit for an error or a log. */
    static String shown(String text) {
        return text.substring(0, Math.min(SHOWN_MAX, text.length())).replaceAll("\\p{Cc}", "?");
    }

    private static Map<String, Object> keys(Object... pairs) {
        Map<String, Object> rules = new LinkedHashMap<>();
        for (int i = 0; i < pairs.length; i += 2) {
            rules.put((String) pairs[i], pairs[i + 1]);
        }
        return rules;
    }

    private Object value(Object value, Object rule, String path) throws CcdtException {
        if (rule instanceof Map) {
            expect(value instanceof Map, "an object", value, path);
            return members(Json.object(value), Json.object(rule), path);
        }
        if (rule instanceof List<?> itemRule) {
            expect(value instanceof List, "an array", value, path);
            List<Object> items = new ArrayList<>();
            for (Object item : Json.array(value)) {
                items.add(value(item, itemRule.get(0), path + "[" + items.size() + "]"));
            }
            return items;
        }
        String text = value instanceof String given ? Json.trim(given) : "";
        if (rule instanceof Range range) {
            double number = value instanceof Number given ? given.doubleValue() : text.matches("[+-]?[0-9]{1,18}") ? Long.parseLong(text) : Double.NaN;
            expect(number % 1 == 0 && number >= range.min() && number <= range.max(), "an integer from " + range.min() + " to " + range.max(), value, path);
            return (int) number;
        }
        if (rule instanceof Choice choice) {
            Optional<String> word = Stream.of(choice.words()).filter(text::equalsIgnoreCase).findFirst();
            expect(word.isPresent(), String.join(" or ", choice.words()), value, path);
            return word.orElseThrow();
        }
        expect(ANY.equals(rule) || value instanceof String, "a string", value, path);
        return text;
    }

    private Map<String, Object> members(Map<String, Object> members, Map<String, Object> rules, String path) throws CcdtException {
        Map<String, Object> checked = new LinkedHashMap<>();
        for (Map.Entry<String, Object> member : members.entrySet()) {
            String key = member.getKey();
            if (!rules.containsKey(key)) {
                UnknownKey found = UnknownKey.of(path, key, rules.keySet());
                unknown.addAll(Collections.nCopies(member.getValue() instanceof Json.Duplicate all ? all.values().size() : 1, found));
                // At the root it may hold entries that are out of use, but a security key there was meant for every entry.
                if (!"$".equals(path)) {
                    findSecurityKeys(member.getValue(), found.path());
                } else if (found.isSecurity()) {
                    throw new CcdtException(found.path(), found.advice());
                }
            } else if (member.getValue() instanceof Json.Duplicate) {
                throw new CcdtException(path + "." + key, "duplicate key; remove one of them");
            } else if (member.getValue() != null) {
                checked.put(key, value(member.getValue(), rules.get(key), path + "." + key));
            }
        }
        return checked;
    }

    private void findSecurityKeys(Object value, String path) {
        if (value instanceof Json.Duplicate duplicate) {
            duplicate.values().forEach(each -> findSecurityKeys(each, path));
        } else if (value instanceof Map) {
            Json.object(value).forEach((key, member) -> {
                UnknownKey found = UnknownKey.of(path, key, List.of());
                if (!found.meant().isEmpty()) {
                    unknown.add(found);
                }
                findSecurityKeys(member, found.path());
            });
        }
    }

    private static void expect(boolean holds, String wanted, Object value, String path) throws CcdtException {
        if (!holds) {
            String found = value instanceof Map ? "an object" : value instanceof List ? "an array" : shown(String.valueOf(value));
            throw new CcdtException(path, "expected " + wanted + ", found " + found);
        }
    }
}
