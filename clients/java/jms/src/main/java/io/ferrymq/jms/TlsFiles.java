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
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;

/**
 * The trusted authorities and the client's identity. They are read for each connection, so renewed files take effect.
 * Where a path is null, the JVM's trust store or key store applies.
 */
record TlsFiles(String ca, String cert, String key, String keyPasswordFile) {
    private static final Pattern PEM_KEY = Pattern.compile("-----BEGIN PRIVATE KEY-----([^-]+)-----END");

    X509ExtendedTrustManager trustManager() throws JMSException {
        try {
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(ca == null ? null : authorities());
            return (X509ExtendedTrustManager) factory.getTrustManagers()[0];
        } catch (IOException | GeneralSecurityException failure) {
            throw unreadable(ca == null ? "javax.net.ssl.trustStore" : ca, failure);
        }
    }

    KeyManager[] keyManagers() throws JMSException {
        String path = cert == null ? System.getProperty("javax.net.ssl.keyStore") : cert;
        if (path == null) {
            return new KeyManager[0];
        }
        try {
            char[] password = password().toCharArray();
            KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
            factory.init(read(path).contains("-----BEGIN") ? identity(path, password) : KeyStore.getInstance(new File(path), password), password);
            return factory.getKeyManagers();
        } catch (IOException | GeneralSecurityException | IllegalArgumentException failure) {
            throw unreadable(path + " or its key", failure);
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
