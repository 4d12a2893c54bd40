package io.ferrymq.jms.ccdt;

import java.io.CharConversionException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;

/** Decodes the text files that users bring: UTF-8, or UTF-16 with a byte-order mark. */
public final class TextFile {
    private TextFile() {}

    public static String read(Path path) throws IOException {
        return decode(Files.readAllBytes(path));
    }

    static String decode(byte[] data) throws CharConversionException {
        boolean isUtf16 = HexFormat.of().formatHex(data, 0, Math.min(2, data.length)).matches("feff|fffe");
        Charset charset = isUtf16 ? StandardCharsets.UTF_16 : StandardCharsets.UTF_8;
        CharBuffer decoded = CharBuffer.allocate(data.length);
        boolean isInvalid = charset.newDecoder().decode(ByteBuffer.wrap(data), decoded, true).isError();
        String text = decoded.flip().toString();
        // UTF-32, and UTF-16 without a mark, decode to text with NUL characters.
        if (isInvalid || text.contains("\0")) {
            long line = 1 + text.chars().takeWhile(c -> c != 0).filter(c -> c == '\n').count();
            throw new CharConversionException("line " + line + ": the file is neither UTF-8 nor UTF-16 with a byte-order mark; save it as UTF-8");
        }
        return text.replaceFirst("^\\x{feff}", "");
    }
}
