package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.TextFile;
import jakarta.jms.JMSException;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.Principal;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The trusted authorities and the client's identity. They are read for each connection, so renewed files take effect.
 * Where a path is null, the JVM's trust store or key store applies.
 *
 * @param own the application's context, which replaces all files; may be null
 */
record TlsFiles(String ca, String cert, String key, String keyPasswordFile, String keyAlias, Supplier<SSLContext> own) {
    private static final Logger LOG = LoggerFactory.getLogger(TlsFiles.class);
    /** The aliases of each key store in which nothing has chosen a key; empty after the warning. */
    private static final Map<TlsFiles, List<String>> UNCHOSEN = new ConcurrentHashMap<>();
    private static final Pattern PEM_KEY = Pattern.compile("-----BEGIN PRIVATE KEY-----([^-]+)-----END");

    /** {@code label} is the entry's CERTLABL, or blank. */
    SSLContext context(String label) throws JMSException, GeneralSecurityException {
        if (own != null) {
            return own.get();
        }
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keyManagers(label), trustManagers(), null);
        return context;
    }

    private TrustManager[] trustManagers() throws JMSException {
        try {
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(ca == null ? null : authorities());
            return factory.getTrustManagers();
        } catch (IOException | GeneralSecurityException failure) {
            throw unreadable(ca == null ? "javax.net.ssl.trustStore" : ca, failure);
        }
    }

    private KeyManager[] keyManagers(String label) throws JMSException {
        String path = cert == null ? System.getProperty("javax.net.ssl.keyStore") : cert;
        if (path == null) {
            return new KeyManager[0];
        }
        try {
            char[] password = password().toCharArray();
            KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
            factory.init(read(path).contains("-----BEGIN") ? identity(path, password) : chosenKey(path, password, label), password);
            return factory.getKeyManagers();
        } catch (IOException | GeneralSecurityException | IllegalArgumentException failure) {
            throw unreadable(path + " or its key", failure);
        }
    }

    /** A store with one key needs no label, so the same table also serves clients whose aliases differ. */
    private KeyStore chosenKey(String path, char[] password, String label) throws IOException, GeneralSecurityException, JMSException {
        KeyStore store = KeyStore.getInstance(new File(path), password);
        List<String> aliases = new ArrayList<>();
        for (String alias : new TreeSet<>(Collections.list(store.aliases()))) {
            if (store.entryInstanceOf(alias, KeyStore.PrivateKeyEntry.class)) {
                aliases.add(alias);
            }
        }
        if (keyAlias == null && aliases.size() <= 1) {
            return store;
        }
        String alias = keyAlias == null ? label : keyAlias;
        if (keyAlias == null && label.isEmpty()) {
            UNCHOSEN.putIfAbsent(this, aliases);
            return store;
        }
        if (!store.isKeyEntry(alias)) {
            throw Reason.exception(Reason.KEY_REPOSITORY_ERROR, path + " has no key '" + alias + "'; set keyAlias to one of " + aliases, null);
        }
        KeyStore chosen = emptyStore();
        chosen.setKeyEntry(alias, store.getKey(alias, password), password, store.getCertificateChain(alias));
        return chosen;
    }

    /** Warns once if the JVM has had to choose among several keys. */
    void noteIdentity(Principal used) {
        List<String> aliases = UNCHOSEN.replace(this, List.of());
        if (aliases != null && !aliases.isEmpty()) {
            LOG.warn("the key store has several keys, and the JVM has chosen {}; set keyAlias to one of {}", used, aliases);
        }
    }

    private String password() throws IOException {
        return keyPasswordFile == null ? System.getProperty("javax.net.ssl.keyStorePassword", "")
                : TextFile.read(Path.of(keyPasswordFile)).replaceFirst("\r?\n\\z", "");
    }

    private KeyStore authorities() throws IOException, GeneralSecurityException {
        KeyStore store = emptyStore();
        for (Certificate authority : certificates(ca)) {
            store.setCertificateEntry("ca" + store.size(), authority);
        }
        return store;
    }

    private KeyStore identity(String path, char[] password) throws IOException, GeneralSecurityException {
        Certificate[] chain = certificates(path);
        Matcher pem = PEM_KEY.matcher(key == null ? "" : read(key));
        if (!pem.find()) {
            throw new KeyException("a PEM certificate needs an unencrypted PKCS#8 key; convert it with `openssl pkey`, or give a PKCS#12 file as cert");
        }
        KeyFactory keys = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm());
        KeyStore store = emptyStore();
        store.setKeyEntry("client", keys.generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(pem.group(1)))), password, chain);
        return store;
    }

    private static Certificate[] certificates(String path) throws IOException, CertificateException {
        try (InputStream input = Files.newInputStream(Path.of(path))) {
            Certificate[] all = CertificateFactory.getInstance("X.509").generateCertificates(input).toArray(new Certificate[0]);
            if (all.length == 0) {
                throw new CertificateException("it has no certificate");
            }
            return all;
        }
    }

    /** It stays in memory. PKCS#12 would spend thousands of hash rounds on each connection. */
    private static KeyStore emptyStore() throws IOException, GeneralSecurityException {
        KeyStore store = KeyStore.getInstance("JKS");
        store.load(null, null);
        return store;
    }

    private static String read(String path) throws IOException {
        return Files.readString(Path.of(path), StandardCharsets.ISO_8859_1);
    }

    private static JMSException unreadable(String what, Exception failure) {
        return Reason.exception(Reason.KEY_REPOSITORY_ERROR, "cannot read " + what + ": " + failure, failure);
    }
}
