package io.ferrymq.jms.ccdt;

import java.io.CharConversionException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.IntPredicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A strict JSON reader that keeps duplicate keys visible. Values are maps, lists, strings, doubles, booleans and null.
 *
 * <p>It is not Jackson, because Maven could then give an application our jackson-core with its own jackson-databind, which must match.
 */
final class Json {
    private static final int DEPTH_MAX = 128;
    private static final Pattern WORD = Pattern.compile("true|false|null|-?(?:0|[1-9][0-9]*)(?:\\.[0-9]+)?(?:[eE][+-]?[0-9]+)?");
    private static final Pattern ESCAPE = Pattern.compile("[\"\\\\/bfnrt]|u\\p{XDigit}{4}");

    private final String text;
    private int position;

    /** Stands in a map for the values of a key that is repeated. */
    record Duplicate(List<Object> values) {}

    private Json(String text) {
        this.text = text;
    }

    static Object parse(byte[] data) throws CcdtException {
        Json reader;
        try {
            reader = new Json(TextFile.decode(data));
        } catch (CharConversionException invalid) {
            throw new CcdtException(2278, invalid.getMessage(), invalid);
        }
        if (reader.text.isBlank()) {
            throw new CcdtException("$", "the table is empty");
        }
        Object value = reader.value(0);
        reader.skipBlanks();
        if (reader.position < reader.text.length()) {
            throw reader.expected("the end");
        }
        return value;
    }

    /** Also removes no-break spaces, as the other clients do. */
    static String trim(String text) {
        int start = 0;
        int end = text.length();
        IntPredicate isBlank = at -> Character.isWhitespace(text.charAt(at)) || Character.isSpaceChar(text.charAt(at));
        while (start < end && isBlank.test(start)) {
            start++;
        }
        while (start < end && isBlank.test(end - 1)) {
            end--;
        }
        return text.substring(start, end);
    }

    /** A missing object is empty. */
    @SuppressWarnings("unchecked")
    static Map<String, Object> object(Object value) {
        return value == null ? Map.of() : (Map<String, Object>) value;
    }

    /** A missing array is empty. */
    static List<?> array(Object value) {
        return value == null ? List.of() : (List<?>) value;
    }

    private Object value(int depth) throws CcdtException {
        if (depth > DEPTH_MAX) {
            throw new CcdtException("the JSON is nested too deeply");
        }
        if (take('{')) {
            return members(depth + 1);
        }
        if (take('[')) {
            List<Object> items = new ArrayList<>();
            for (boolean more = !take(']'); more; more = continues(']')) {
                items.add(value(depth + 1));
            }
            return items;
        }
        if (take('"')) {
            return string();
        }
        String word = match(WORD, "a value");
        return switch (word) {
            case "null" -> null;
            case "true", "false" -> Boolean.valueOf(word);
            default -> Double.valueOf(word);
        };
    }

    private Map<String, Object> members(int depth) throws CcdtException {
        Map<String, Object> members = new LinkedHashMap<>();
        for (boolean more = !take('}'); more; more = continues('}')) {
            require('"');
            String key = string();
            require(':');
            Object value = value(depth);
            if (members.get(key) instanceof Duplicate duplicate) {
                duplicate.values().add(value);
            } else {
                members.put(key, members.containsKey(key) ? new Duplicate(new ArrayList<>(Arrays.asList(members.get(key), value))) : value);
            }
        }
        return members;
    }

    private String string() throws CcdtException {
        StringBuilder value = new StringBuilder();
        while (position < text.length() && text.charAt(position) >= ' ') {
            char next = text.charAt(position);
            position++;
            if (next == '"') {
                return value.toString();
            }
            if (next == '\\') {
                String escape = match(ESCAPE, "an escape");
                next = escape.length() > 1 ? (char) Integer.parseInt(escape.substring(1), 16) : "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(escape));
            }
            value.append(next);
        }
        throw expected("the end of the string");
    }

    private String match(Pattern pattern, String what) throws CcdtException {
        Matcher found = pattern.matcher(text).region(position, text.length());
        if (!found.lookingAt()) {
            throw expected(what);
        }
        position = found.end();
        return found.group();
    }

    private boolean continues(char end) throws CcdtException {
        if (take(',')) {
            return true;
        }
        require(end);
        return false;
    }

    private void require(char wanted) throws CcdtException {
        if (!take(wanted)) {
            throw expected(String.valueOf(wanted));
        }
    }

    private boolean take(char wanted) {
        skipBlanks();
        boolean found = position < text.length() && text.charAt(position) == wanted;
        position += found ? 1 : 0;
        return found;
    }

    private void skipBlanks() {
        while (position < text.length() && " \t\r\n".indexOf(text.charAt(position)) >= 0) {
            position++;
        }
    }

    private CcdtException expected(String what) {
        long line = 1 + text.chars().limit(position).filter(c -> c == '\n').count();
        int column = position - text.lastIndexOf('\n', position - 1);
        return new CcdtException("line " + line + ", column " + column + ": expected " + what + " (JSON allows no comments, trailing commas or placeholders)");
    }
}
