package io.ferrymq.jms.ccdt;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.TreeMap;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.security.auth.x500.X500Principal;
import org.junit.jupiter.api.Test;

/** The vectors that the Rust and Python clients pass too, except for proxies, which are the JVM's business. */
@SuppressWarnings("PMD.AvoidUsingHardCodedIP")
public final class Vectors {
    private final Value json = new Value(Json.parse(Files.readAllBytes(Path.of("../ccdt-vectors.json"))));
    private final Value binary = new Value(Json.parse(Files.readAllBytes(Path.of("../ccdt-binary-vectors.json"))));

    private record Value(Object raw) {
        Value get(String key) {
            return new Value(raw instanceof List<?> list ? list.get(Integer.parseInt(key)) : Json.object(raw).get(key));
        }

        boolean has(String key) {
            return get(key).raw != null;
        }

        List<Value> all(String key) {
            return ((List<?>) get(key).raw).stream().map(Value::new).toList();
        }

        String text(String key) {
            return has(key) ? (String) get(key).raw : "";
        }

        long number() {
            return ((Number) raw).longValue();
        }

        void expect(String key, Object actual) {
            assertEquals(write(get(key).raw), write(actual), this::toString);
        }

        void expectIn(String key, String actual) {
            assertTrue(actual.contains(text(key)), () -> this + ": " + actual);
        }
    }

    Vectors() throws IOException, CcdtException {
        // The fields read the files.
    }

    /** JSON with sorted keys, and without optional blanks or escapes. */
    private static String write(Object value) {
        if (value instanceof Map) {
            return new TreeMap<>(Json.object(value)).entrySet().stream().map(it -> write(it.getKey()) + ":" + write(it.getValue())).collect(Collectors.joining(",", "{", "}"));
        } else if (value instanceof List<?> list) {
            return list.stream().map(Vectors::write).collect(Collectors.joining(",", "[", "]"));
        } else if (value instanceof String || value instanceof Address) {
            return value.toString().chars().mapToObj(Vectors::escape).collect(Collectors.joining("", "\"", "\""));
        }
        return value instanceof Number number ? Long.toString(number.longValue()) : String.valueOf(value);
    }

    private static String escape(int character) {
        int known = "\"\\\b\f\n\r\t".indexOf(character);
        return known >= 0 ? "\\" + "\"\\bfnrt".charAt(known) : character < ' ' ? "\\u%04x".formatted(character) : Character.toString(character);
    }

    private static Table table(String text) throws CcdtException {
        return new Table(text.getBytes(StandardCharsets.UTF_8));
    }

    private String named(String table) {
        return write(json.get("tables").get(table).raw);
    }

    @Test
    void entriesAreTriedInTheCommonOrder() throws Exception {
        for (Value row : json.all("generator")) {
            SplittableRandom numbers = new SplittableRandom(row.get("seed").number());
            row.expect("outputs", row.all("outputs").stream().map(each -> Long.toUnsignedString(numbers.nextLong())).toList());
        }
        json.all("host_seeds").forEach(row -> row.expect("seed", Long.toUnsignedString(Selection.fnv1a(row.text("host")))));
        for (Value row : json.all("selection")) {
            List<Channel> channels = table(named(row.text("table"))).channels();
            Selection selection = new Selection(channels, row.text("host"), row.get("seed").number());
            String name = row.text("queue_manager");
            if (row.has("reason")) {
                row.expect("reason", Integer.valueOf(assertThrows(CcdtException.class, () -> selection.order(name)).getErrorCode()));
                continue;
            }
            row.expect("required_name", Ccdt.requiredName(name).orElse(null));
            for (Value connect : row.all("connects")) {
                List<Channel> order = selection.order(name);
                connect.expect("order", order.stream().map(Channel::index).toList());
                connect.expect("addresses", order.stream().flatMap(it -> it.addresses().stream()).toList());
                connect.all("failed").forEach(index -> selection.reportFailure(channels.get((int) index.number())));
            }
        }
        for (Value row : json.all("distribution")) {
            Selection selection = new Selection(table(named(row.text("table"))).channels(), row.text("host"), row.get("seed").number());
            Map<Integer, Integer> firsts = new TreeMap<>();
            for (int i = 0; i < row.get("connects").number(); i++) {
                firsts.merge(selection.order(row.text("queue_manager")).get(0).index(), 1, Integer::sum);
            }
            row.expect("first_choices", List.copyOf(firsts.values()));
        }
    }

    @Test
    void jsonTablesAreAcceptedOrRefusedAsByTheOtherClients() throws Exception {
        for (Value row : json.all("errors")) {
            CcdtException refusal = assertThrows(CcdtException.class, () -> table(row.text("text")), row::toString);
            assertEquals(row.text("path"), refusal.path(), row::toString);
            row.expectIn("contains", refusal.getMessage());
            assertTrue(!row.has("line") || refusal.getMessage().contains("line " + row.get("line").number() + ","), row::toString);
        }
        for (Value row : json.all("accepted")) {
            Table table = table(row.text("text"));
            Channel channel = table.channels().get(0);
            // The other clients warn of a label, which this library uses.
            Stream<String> label = channel.certificateLabel().isEmpty() ? Stream.of() : Stream.of("$.channel[0].transmissionSecurity.certificateLabel");
            row.expect("warnings", Stream.concat(label, table.warnings().stream().map(it -> it.split(": ")[0])).sorted().toList());
            row.expect("usable", channel.unusable().isEmpty());
            row.expect("addresses", row.has("addresses") ? channel.addresses() : null);
            row.expect("cipher_spec", row.has("cipher_spec") ? channel.cipherSpec() : null);
        }
        for (Value row : json.all("unknown_keys")) {
            Value document = new Value(Json.parse(named("names").getBytes(StandardCharsets.UTF_8)));
            Map<String, Object> entry = Json.object(document.get("channel").get("0").raw);
            Json.object(row.text("section").isEmpty() ? entry : entry.computeIfAbsent(row.text("section"), key -> new HashMap<>())).put(row.text("key"), "x");
            Table table = table(write(document.raw));
            assertEquals(1, table.warnings().size());
            row.expectIn("advice", table.warnings().get(0));
            row.expect("usable", table.channels().get(0).unusable().isEmpty());
            assertEquals("", table.channels().get(1).unusable());
        }
        for (Value row : json.all("encodings")) {
            String mark = Boolean.TRUE.equals(row.get("mark").raw) ? Character.toString(0xfeff) : "";
            byte[] file = (mark + named("names")).getBytes(row.text("encoding"));
            if (row.has("contains")) {
                row.expectIn("contains", assertThrows(CcdtException.class, () -> new Table(file), row::toString).getMessage());
            } else {
                assertEquals(table(named("names")).channels(), new Table(file).channels());
            }
        }
        assertThrows(CcdtException.class, () -> table("[".repeat(100_000)));
    }

    @Test
    void theEnvironmentNamesTheSameTable() throws Exception {
        for (Value row : json.all("locations")) {
            Map<String, String> variables = new HashMap<>();
            Json.object(row.get("variables").raw).forEach((name, value) -> variables.put(name, (String) value));
            if (row.has("error")) {
                assertThrows(CcdtException.class, () -> Location.of(variables));
            } else {
                row.expect(row.has("url") ? "url" : "file", Location.of(variables).toString());
            }
        }
        for (Value row : json.all("credentials")) {
            row.expect("authorization", Location.parse(row.text("url")).authorization().orElse(null));
        }
        for (Value row : json.all("mqserver")) {
            Map<String, String> variables = Map.of("MQSERVER", row.text("text"));
            if (row.has("error")) {
                assertThrows(CcdtException.class, () -> Ccdt.of(variables, false));
            } else {
                Channel channel = Ccdt.of(variables, false).order("").get(0);
                row.expect("channel", channel.name());
                row.expect("addresses", channel.addresses());
            }
        }
    }

    private byte[] build(Value row) {
        Value base = binary.get("files").get(row.text("file"));
        ByteBuffer file = ByteBuffer.allocate(1 << 17).order(ByteOrder.LITTLE_ENDIAN);
        for (Value write : Stream.of(base, row).filter(it -> it.has("writes")).flatMap(it -> it.all("writes").stream()).toList()) {
            file.position((int) write.get("0").number());
            if (write.get("1").raw instanceof String text) {
                file.put(text.getBytes(StandardCharsets.ISO_8859_1));
            } else {
                file.putInt((int) write.get("1").number());
            }
        }
        return Arrays.copyOf(file.array(), (int) (row.has("length") ? row : base).get("length").number());
    }

    @Test
    void binaryTablesAreTranslatedAsByTheOtherClients() throws Exception {
        for (Value row : binary.all("accepted")) {
            Value value = new Value(BinaryTable.translate(build(row)));
            for (String key : row.text("at").substring(1).split("/")) {
                value = value.get(key);
            }
            row.expect("json", value.raw);
            row.expect("usable", new Table(build(row)).channels().stream().map(it -> it.unusable().isEmpty()).toList());
        }
        for (Value row : binary.all("errors")) {
            row.expectIn("contains", assertThrows(CcdtException.class, () -> new Table(build(row))).getMessage());
        }
        for (String name : Json.object(binary.get("files").raw).keySet()) {
            byte[] file = build(new Value(Map.of("file", name)));
            IntStream.range(0, file.length).forEach(length ->
                    assertEquals(length >= 4, assertThrows(CcdtException.class, () -> new Table(Arrays.copyOf(file, length))).getMessage().contains("cut short")));
        }
        for (Value row : binary.all("mutations")) {
            SplittableRandom random = new SplittableRandom(row.get("seed").number());
            StringBuilder outcomes = new StringBuilder();
            byte[] original = build(row);
            for (int offset = 4; offset < original.length; offset++) {
                byte[] file = original.clone();
                file[offset] = (byte) random.nextLong();
                try {
                    outcomes.append(write(BinaryTable.translate(file)));
                    new Table(file).channels().forEach(it -> assertFalse(it.unusable().isEmpty() && it.peerName().isEmpty()));
                } catch (CcdtException refusal) {
                    outcomes.append(refusal.getMessage().split(";")[0]);
                }
            }
            row.expect("digest", Long.toUnsignedString(Selection.fnv1a(outcomes.toString())));
        }
    }

    @Test
    void peerNamesMatchAsOnAChannel() {
        X500Principal subject = new X500Principal("CN=QM1,EMAILADDRESS=a@b,T=a" + Character.toString(0x200b) + "b,L=B,L=A,OU=Nodes,OU=IT,O=Ferry\\, Inc.,ST=Zürich");
        Predicate<String> matches = pattern -> PeerPattern.parse(pattern).matches(subject, BigInteger.valueOf(0x8a01));
        for (String pattern : List.of("CN=qm1", " CN= QM1 ; OU=IT", "CN=*", "CN=Q*", "CN=*M*", "O=\"Ferry, Inc.\"", "O=Ferry\\, Inc.", "OU=IT,OU=Nodes",
                "S=Z\\C3\\BCrich", "E=a@b", "SERIALNUMBER=00:8a:01")) {
            assertTrue(matches.test(pattern), pattern);
        }
        for (String pattern : List.of("CN=QM", "CN=Q*1", "CN=QM.", "CN=QM\\*", "CN=\"QM1 \"", "OU=Nodes", "OU=Nodes,OU=IT", "L=A", "T=*", "C=*", "ST=ZÜRICH",
                "CN=QM1,SERIALNUMBER=8A", "CN=" + "a".repeat(1000))) {
            assertFalse(matches.test(pattern), pattern);
        }
        for (String pattern : List.of("cn=a", "CN =a", "CN=", "CN= ", "CN=a,", "CN=a,CN=b", "CN=\"a", "CN=a+O=b", "CN=\\q", "SERIALNUMBER=1")) {
            assertThrows(IllegalArgumentException.class, () -> PeerPattern.parse(pattern), pattern);
        }
    }
}
