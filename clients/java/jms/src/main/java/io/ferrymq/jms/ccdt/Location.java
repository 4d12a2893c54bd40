package io.ferrymq.jms.ccdt;

import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/** Where a table is: a file, or else an HTTP or HTTPS URL. */
record Location(Path file, URI url) implements Ccdt.Source {
    private static final int TIMEOUT_MS = 5000;
    private static final int BLOCK_BYTES = 64 << 10;

    static Location parse(String text) throws CcdtException {
        try {
            if (text.matches("(?is)https?:.*")) {
                return new Location(null, URI.create(URI.create(text.replace(" ", "%20")).toASCIIString()));
            }
            if (text.matches("(?is)file:.*")) {
                return new Location(Path.of(decode(text.replaceFirst("(?i)file:(//localhost(?=/)|//)?", ""))), null);
            }
            if (!text.matches("(?s)[^:]*://.*")) {
                return new Location(Path.of(text), null);
            }
        } catch (IllegalArgumentException ignored) {
            // Its text quotes the URL, which may hold secrets.
        }
        throw new CcdtException(2600, "invalid CCDT location " + redact(text) + "; use a path, file:///, http:// or https://", null);
    }

    static Location of(Map<String, String> environment) throws CcdtException {
        String url = environment.getOrDefault("MQCCDTURL", "");
        String directory = environment.getOrDefault("MQCHLLIB", "");
        String name = environment.getOrDefault("MQCHLTAB", "");
        if (!url.isEmpty()) {
            return parse(url);
        }
        if (directory.isEmpty() && name.isEmpty()) {
            throw new CcdtException("no CCDT is given; set the connection factory's ccdt, or its connName and channel, or MQCCDTURL or MQSERVER");
        }
        boolean isAlone = directory.isEmpty() || new File(name).isAbsolute() && new File(name).exists();
        return parse(isAlone ? name : directory.replaceFirst("/$", "") + "/" + (name.isEmpty() ? "AMQCLCHL.TAB" : name.replaceFirst("^/", "")));
    }

    /** Stops soon after the longest table. */
    @Override
    public byte[] read() throws CcdtException {
        try {
            if (file == null) {
                return download();
            }
            if (!Files.isRegularFile(file)) {
                throw new CcdtException("there is no such file; check the path");
            }
            try (InputStream input = Files.newInputStream(file)) {
                return input.readNBytes(Table.BYTES_MAX + 1);
            }
        } catch (IOException failure) {
            throw new CcdtException(file == null ? 2600 : 2278, "cannot read the table: " + failure, failure);
        }
    }

    Optional<String> authorization() {
        return Optional.ofNullable(url.getRawUserInfo())
                .map(pair -> "Basic " + Base64.getEncoder().encodeToString(decode(pair.contains(":") ? pair : pair + ":").getBytes(StandardCharsets.UTF_8)));
    }

    private byte[] download() throws IOException {
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(TIMEOUT_MS);
        HttpURLConnection http = (HttpURLConnection) url.toURL().openConnection();
        http.setConnectTimeout(TIMEOUT_MS);
        http.setReadTimeout(TIMEOUT_MS);
        authorization().ifPresent(value -> http.setRequestProperty("Authorization", value));
        try {
            if (http.getResponseCode() != HttpURLConnection.HTTP_OK) {
                throw new IOException("HTTP status " + http.getResponseCode());
            }
            ByteArrayOutputStream data = new ByteArrayOutputStream();
            byte[] block = new byte[BLOCK_BYTES];
            for (int length = 0; length >= 0 && data.size() <= Table.BYTES_MAX; length = http.getInputStream().read(block)) {
                data.write(block, 0, length);
                if (System.nanoTime() - deadline > 0) {
                    throw new SocketTimeoutException("the download takes too long");
                }
            }
            return data.toByteArray();
        } finally {
            http.disconnect();
        }
    }

    private static String decode(String text) {
        return URLDecoder.decode(text.replace("+", "%2B"), StandardCharsets.UTF_8);
    }

    private static String redact(String url) {
        return url.replaceAll("(?s)(?<=://)[^/]*@|\\?.*", "");
    }

    /** Without the user, password and query of a URL. */
    @Override
    public String toString() {
        return file == null ? redact(url.toString()) : file.toString();
    }
}
