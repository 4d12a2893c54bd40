package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.security.GeneralSecurityException;
import javax.net.ssl.SSLContext;

/** Lends the library's reading of PEM files to a stock client. */
public final class StockTls {
    private StockTls() {}

    public static SSLContext like(FerryConnectionFactory factory) throws JMSException, GeneralSecurityException {
        return new TlsFiles(factory.getCa(), factory.getCert(), factory.getKey(), factory.getKeyPasswordFile(), null, null).context("");
    }

    /** Lends the check of the first connect too. */
    public static void checkQpid(String version) {
        QpidInternals.checkVersion(version);
    }
}
