package io.ferrymq.jms.ccdt;

import java.util.Locale;
import java.util.regex.Pattern;
import javax.net.ssl.SSLParameters;

/** The values of SSLCIPH. */
public final class CipherSpec {
    private static final Pattern KNOWN = Pattern.compile(
            "ANY(_TLS1[23](_OR_HIGHER)?)?|TLS_CHACHA20_POLY1305_SHA256|(TLS|ECDHE_RSA|ECDHE_ECDSA)_AES_(128_GCM_SHA256|256_GCM_SHA384)");

    private CipherSpec() {}

    /** IBM MQ's name for a value, which may be given as Java's name of its cipher suite. */
    static String normalize(String name) {
        return name.toUpperCase(Locale.ROOT).replaceFirst("^TLS_(ECDHE_\\w+)_WITH_", "$1_").replaceFirst("^TLS13_", "TLS_");
    }

    static boolean isSupported(String name) {
        return KNOWN.matcher(name).matches();
    }

    /** Offers only the versions and suites that a supported value allows. */
    public static void restrict(String name, SSLParameters parameters) {
        if ("ANY_TLS12".equals(name) || name.startsWith("ECDHE_")) {
            parameters.setProtocols(new String[] {"TLSv1.2"});
        } else if (name.startsWith("ANY_TLS13") || name.startsWith("TLS_")) {
            parameters.setProtocols(new String[] {"TLSv1.3"});
        } else {
            parameters.setProtocols(new String[] {"TLSv1.3", "TLSv1.2"});
        }
        if (!name.startsWith("ANY")) {
            parameters.setCipherSuites(new String[] {name.replaceFirst("^(ECDHE_[A-Z]+)_", "TLS_$1_WITH_")});
        }
    }
}
