package io.ferrymq.jms.ccdt;

import java.nio.ByteOrder;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.regex.Pattern;

/**
 * Translates IBM MQ's AMQCLCHL.TAB to the values of a JSON table; clients/ccdt-binary-vectors.json specifies how.
 *
 * <p>An instance is one record: an MQCD, a trailer, the exit lists and the peer name. Bytes are held as ISO 8859-1 strings.
 */
final class BinaryTable {
    private static final String MAGIC = "AMQR";
    private static final int HEADER = 20;
    private static final int TRAILER = 132;
    private static final int SHORT_TRAILER = 20;
    private static final int EXIT_LISTS_MAX = 65_535;
    private static final int CLNTCONN = 6;
    private static final int TCP = 2;
    private static final int HEARTBEAT_DEFAULT = 300;
    private static final long ABSENT = -1;
    private static final Map<Long, Integer> MQCD_LENGTHS = Map.of(4L, 1540, 5L, 1552, 6L, 1648, 7L, 1748, 8L, 1840, 9L, 1864, 10L, 1876, 11L, 1940, 12L, 1944);
    private static final Pattern ZEROS = Pattern.compile("\\x00{4,}");

    private final String mqcd;
    private final String exitLists;
    private final String peerName;
    private final Map<String, Object> entry = new TreeMap<>();

    /** The lengths must add up exactly: bytes that are left over could be a peer name or an exit. */
    private BinaryTable(String content) {
        long version = count(content, 20);
        long length = count(content, 1492);
        check(MQCD_LENGTHS.containsKey(version), "MQCD version %s is not one of 4 to 12", version);
        check(MQCD_LENGTHS.get(version) <= length && length <= content.length(),
                "an MQCD of %s bytes does not fit version %s and %s bytes of content", length, version, content.length());
        mqcd = content.substring(0, (int) length);
        boolean hasLists = length >= MQCD_LENGTHS.get(6L);
        long lists = hasLists ? length + TRAILER : Math.min(length + SHORT_TRAILER, content.length());
        long peer = lists + (hasLists ? count(content, mqcd.length() + 8) : 0);
        long end = peer + count(mqcd, 1684);
        check(end == content.length(), "the definition, exits and SSLPEER add up to %s bytes, but the content has %s", end, content.length());
        exitLists = content.substring((int) lists, (int) peer);
        peerName = content.substring((int) peer);
    }

    static boolean isOne(byte[] data) {
        return MAGIC.equals(new String(data, 0, Math.min(data.length, MAGIC.length()), StandardCharsets.ISO_8859_1));
    }

    static Map<String, Object> translate(byte[] data) throws CcdtException {
        String file = new String(data, StandardCharsets.ISO_8859_1);
        List<Object> entries = new ArrayList<>();
        int offset = MAGIC.length();
        for (int number = 1; number == 1 || !isEnd(file, offset); number++) {
            try {
                String content = content(file, offset);
                if (!content.isEmpty()) {
                    new BinaryTable(content).addTo(entries);
                }
            } catch (IllegalArgumentException fault) {
                String name = decode(field(file, offset + HEADER, 20));
                throw new CcdtException(2278, "binary entry " + number + (name.matches(Channel.NAME_PATTERN) ? " (" + name + ")" : "") + " at byte " + offset
                        + ": " + fault.getMessage() + "; copy the table again in binary mode, or define its channels here and run `ferrymq ccdt export`", fault);
            }
            offset += (int) integer(file, offset);
        }
        return Map.of("channel", entries);
    }

    private static boolean isEnd(String file, int offset) {
        return ZEROS.matcher(file).region(offset, file.length()).matches();
    }

    /** Empty for a deleted record. */
    private static String content(String file, int offset) {
        long length = integer(file, offset);
        long used = integer(file, offset + 4);
        check(length != 0 || isEnd(file, offset), "data follows the end of the table");
        long swappedVersion = Integer.reverseBytes((int) count(file, offset + HEADER + 20));
        check(!MQCD_LENGTHS.containsKey(swappedVersion), "its integers are big-endian, which is not supported");
        check(used != ABSENT, "the file is cut short");
        check(length <= file.length() - offset, "the file is cut short: it has %s of the entry's %s bytes", file.length() - offset, length);
        check(HEADER + used <= length, "its %s bytes cannot hold a header and %s bytes of content", length, used);
        return field(file, offset + HEADER, (int) used);
    }

    private void addTo(List<Object> entries) {
        check(integer(mqcd, 24) == CLNTCONN, "CHLTYPE is not CLNTCONN");
        String addresses = text("CONNAME", 1024, 264);
        if (addresses.isEmpty()) {
            return;
        }
        String name = text("CHANNEL", 0, 20);
        check(name.matches(Channel.NAME_PATTERN), "CHANNEL is not a valid name");
        String queueManager = text("QMNAME", 96, 48);
        check(queueManager.matches(Channel.QUEUE_MANAGER_PATTERN), "QMNAME is not a valid name");
        // JSON has no transport type. An invalid host makes the entry unusable.
        List<?> connections = integer(mqcd, 28) == TCP
                ? Address.parseAll(addresses).stream().map(it -> Map.of("host", it.host(), "port", it.port())).toList()
                : List.of(Map.of("host", "TRPTYPE is not TCP: " + addresses));
        entry.putAll(Map.of("name", name, "type", "clientConnection", "clientConnection", Map.of("connection", connections, "queueManager", queueManager)));
        addSettings();
        addExits();
        entries.add(entry);
    }

    private void addSettings() {
        String management = "connectionManagement";
        set("general", "description", decode(field(mqcd, 32, 64)));
        set("general", "maximumMessageLength", number("MAXMSGL", 844, Schema.MESSAGE_LENGTH_MAX));
        long heartbeat = number("HBINT", 1480, 999_999);
        set(management, "heartbeatInterval", heartbeat == HEARTBEAT_DEFAULT ? ABSENT : heartbeat);
        set(management, "clientWeight", number("CLNTWGHT", 1856, 99));
        set(management, "affinity", choice("AFFINITY", 1860, "none", "preferred"));
        set(management, "defaultReconnect", choice("DEFRECON", 1872, "no", "yes", "queueManager", "disabled"));
        String security = "transmissionSecurity";
        set(security, "cipherSpecification", text("SSLCIPH", 1648, 32));
        set(security, "certificateLabel", text("CERTLABL", 1876, 64));
        String peer = printable("SSLPEER", peerName);
        check(!peer.isEmpty() || !peerName.contains("\0"), "SSLPEER has a length but no text");
        set(security, "certificatePeerName", peer);
    }

    private void addExits() {
        String[] lists = (exitLists.isEmpty() ? "\1".repeat(6) : exitLists).split("\1", 7);
        check(lists.length == 7 && lists[6].isEmpty() && exitLists.length() <= EXIT_LISTS_MAX, "the exit lists are malformed");
        exit(field(mqcd, 328, 128), field(mqcd, 856, 32)).ifPresent(exit -> set("exits", "security", exit));
        List<String> kinds = List.of("message", "send", "receive");
        for (int kind = 0; kind < kinds.size(); kind++) {
            String[] names = lists[2 * kind].split("\2");
            String[] data = lists[2 * kind + 1].split("\2");
            List<Object> exits = new ArrayList<>();
            for (int i = 0; i < names.length; i++) {
                exit(names[i], i < data.length ? data[i] : "").ifPresent(exits::add);
            }
            // The MQCD itself holds one of each kind, which the list may repeat.
            exit(field(mqcd, 456 + 128 * kind, 128), field(mqcd, 888 + 32 * kind, 32)).filter(own -> !exits.contains(own)).ifPresent(own -> exits.add(0, own));
            long count = count(mqcd, 1504 + 4 * kind);
            check(count <= exits.size(), "it names %s of its %s %s exits", exits.size(), count, kinds.get(kind));
            set("exits", kinds.get(kind), exits);
        }
    }

    private static Optional<Object> exit(String name, String data) {
        return Optional.of(printable("an exit name", name)).filter(text -> !text.isEmpty()).map(text -> Map.of("name", text, "userData", decode(data)));
    }

    private void set(String section, String key, Object value) {
        if (!List.of("", ABSENT, List.of()).contains(value)) {
            Json.object(entry.computeIfAbsent(section, name -> new TreeMap<>())).put(key, value);
        }
    }

    private String text(String keyword, int offset, int length) {
        return printable(keyword, field(mqcd, offset, length));
    }

    private long number(String keyword, int offset, int max) {
        long number = integer(mqcd, offset);
        check(number <= max, "%s is %s, not 0 to %s", keyword, number, max);
        return number;
    }

    private String choice(String keyword, int offset, String... words) {
        long index = number(keyword, offset, words.length - 1);
        return index == ABSENT ? "" : words[(int) index];
    }

    /** Empty if the bytes end before the field does. */
    private static String field(String bytes, int offset, int length) {
        return offset + length <= bytes.length() ? bytes.substring(offset, offset + length) : "";
    }

    private static long integer(String bytes, int offset) {
        String field = field(bytes, offset, 4);
        return field.isEmpty() ? ABSENT : Integer.toUnsignedLong(StandardCharsets.ISO_8859_1.encode(field).order(ByteOrder.LITTLE_ENDIAN).getInt());
    }

    private static long count(String bytes, int offset) {
        return Math.max(0, integer(bytes, offset));
    }

    /** Removes the padding. The file names no character set, so it is UTF-8 if it can be. */
    private static String decode(String bytes) {
        String text = bytes.replaceFirst("(?<![ \\x00])[ \\x00]++\\z", "").replaceFirst("^ +", "");
        try {
            return StandardCharsets.UTF_8.newDecoder().decode(StandardCharsets.ISO_8859_1.encode(text)).toString();
        } catch (CharacterCodingException other) {
            return text;
        }
    }

    private static String printable(String keyword, String bytes) {
        String text = decode(bytes);
        check(text.chars().noneMatch(Character::isISOControl), "%s contains a control character", keyword);
        return text;
    }

    private static void check(boolean holds, String fault, Object... values) {
        if (!holds) {
            throw new IllegalArgumentException(fault.formatted(values));
        }
    }
}
