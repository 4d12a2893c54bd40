package io.ferrymq.jms.ccdt;

import java.io.ByteArrayOutputStream;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import javax.naming.NamingException;
import javax.naming.directory.Attribute;
import javax.naming.ldap.LdapName;
import javax.naming.ldap.Rdn;
import javax.security.auth.x500.X500Principal;

/** An SSLPEER pattern, such as {@code CN=QM*,O=Example}. */
public final class PeerPattern {
    private static final int LENGTH_MAX = 1024;
    private static final String SERIAL = "SERIALNUMBER";
    private static final Set<String> REPEATABLE = Set.of("OU", "DC");
    private static final Map<String, String> ALIASES = Map.of("E", "MAIL", "USERID", "UID", "SP", "ST", "S", "ST");
    /** The attributes that RFC 2253 has no keyword for. */
    @SuppressWarnings("PMD.AvoidUsingHardCodedIP")
    private static final Map<String, String> KEYWORDS = Map.of(
            "1.2.840.113549.1.9.1", "MAIL", "0.9.2342.19200300.100.1.3", "MAIL", "2.5.4.12", "T", "2.5.4.17", "PC", "2.5.4.46", "DNQ",
            "1.2.840.113549.1.9.2", "UNSTRUCTUREDNAME", "1.2.840.113549.1.9.8", "UNSTRUCTUREDADDRESS");
    private static final String TYPES = "SERIALNUMBER|MAIL|E|UID|USERID|CN|T|OU|DC|O|STREET|L|ST|SP|S|PC|C|UNSTRUCTUREDNAME|UNSTRUCTUREDADDRESS|DNQ";
    private static final String ESCAPE = "\\\\\\p{XDigit}{2}|\\\\[,;+=<>#*\"\\\\ ]";
    private static final Pattern TOKEN = Pattern.compile("(?s)" + ESCAPE + "|.");
    private static final Pattern ELEMENT = Pattern.compile(
            " *(%1$s)= *+(?:\"((?:%2$s|[^\"\\\\])++)\"|((?: *+(?:%2$s|[^ ,;\"\\\\+]|\\+(?! *(?i:%1$s)=)))++)) *(?=[,;]|\\z)".formatted(TYPES, ESCAPE));
    private static final Pattern INVISIBLE = Pattern.compile("[\\p{Cc}\\xad\\x{34f}\\x{61c}\\x{115f}\\x{1160}\\x{17b4}\\x{17b5}\\x{180b}-\\x{180f}\\x{200b}-\\x{200f}"
            + "\\x{2028}-\\x{202e}\\x{2060}-\\x{206f}\\x{3164}\\x{fe00}-\\x{fe0f}\\x{feff}\\x{ffa0}\\x{fff0}-\\x{fffb}\\x{fffd}"
            + "\\x{1bca0}-\\x{1bca3}\\x{1d173}-\\x{1d17a}\\x{e0000}-\\x{e0fff}]");

    /** For each attribute, from the highest level down. */
    private final Map<String, List<Pattern>> wanted = new HashMap<>();

    private PeerPattern() {}

    /**
     * A blank text matches every certificate.
     *
     * @throws IllegalArgumentException if the text is no pattern
     */
    public static PeerPattern parse(String text) {
        require(text.length() <= LENGTH_MAX, "the peer name is longer than " + LENGTH_MAX + " characters");
        PeerPattern pattern = new PeerPattern();
        Matcher element = ELEMENT.matcher(text);
        for (int at = 0; !text.isEmpty() && at <= text.length(); at = element.end() + 1) {
            require(element.region(at, text.length()).lookingAt(),
                    "invalid peer name at character " + (at + 1) + ": expected TYPE=value with an upper-case type, such as CN=QM1");
            pattern.add(ALIASES.getOrDefault(element.group(1), element.group(1)), element.group(element.group(2) == null ? 3 : 2));
        }
        return pattern;
    }

    public boolean matches(X500Principal subject, BigInteger serial) {
        String digits = HexFormat.ofDelimiter(":").formatHex(serial.toByteArray()).replaceFirst("^00:", "");
        return wanted.entrySet().stream().allMatch(attribute -> {
            List<?> values = SERIAL.equals(attribute.getKey()) ? List.of(digits) : values(subject, attribute.getKey());
            List<Pattern> levels = attribute.getValue();
            return values.size() >= levels.size() && IntStream.range(0, levels.size()).allMatch(level ->
                    values.get(level) instanceof String value && !INVISIBLE.matcher(value).find() && levels.get(level).matcher(value).matches());
        });
    }

    private void add(String keyword, String value) {
        require(REPEATABLE.contains(keyword) || !wanted.containsKey(keyword), "a peer name may have only one " + keyword);
        boolean isSerial = SERIAL.equals(keyword);
        require(!isSerial || value.matches("(?i)[0-9a-f]{2}(:[0-9a-f]{2})*|\\*[0-9a-f:]*\\*?|[0-9a-f:]*\\*"), "SERIALNUMBER takes hex pairs separated by colons");
        wanted.computeIfAbsent(keyword, name -> new ArrayList<>()).add(compile(isSerial && !value.contains("*") ? value.replaceFirst("^00:", "") : value));
    }

    /** An asterisk is a wildcard only at either end. */
    private static Pattern compile(String value) {
        Deque<String> tokens = new ArrayDeque<>(TOKEN.matcher(value).results().map(MatchResult::group).toList());
        String start = "*".equals(tokens.peekFirst()) ? "." + tokens.removeFirst() : "";
        String end = "*".equals(tokens.peekLast()) ? "." + tokens.removeLast() : "";
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        for (String token : tokens) {
            String plain = token.startsWith("\\") ? token.substring(1) : token;
            bytes.writeBytes(token.length() == 3 ? HexFormat.of().parseHex(plain) : plain.getBytes(StandardCharsets.UTF_8));
        }
        String literal = bytes.toString(StandardCharsets.UTF_8);
        require(!INVISIBLE.matcher(literal).find(), "a peer name cannot contain invalid, control or invisible characters");
        return Pattern.compile(start + Pattern.quote(literal) + end, Pattern.CASE_INSENSITIVE);
    }

    /** None if they are ambiguous or unreadable. */
    private static List<?> values(X500Principal subject, String keyword) {
        List<Object> values = new ArrayList<>();
        try {
            for (Rdn level : new LdapName(subject.getName(X500Principal.RFC2253, KEYWORDS)).getRdns()) {
                Attribute attribute = level.toAttributes().get(keyword);
                if (attribute != null && attribute.size() > 1) {
                    return List.of();
                } else if (attribute != null) {
                    values.add(attribute.get());
                }
            }
        } catch (NamingException unreadable) {
            return List.of();
        }
        return values.size() > 1 && !REPEATABLE.contains(keyword) ? List.of() : values;
    }

    private static void require(boolean holds, String fault) {
        if (!holds) {
            throw new IllegalArgumentException(fault);
        }
    }
}
