package io.ferrymq.jms;

import jakarta.jms.JMSException;
import java.security.GeneralSecurityException;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;

/** Lends the library's reading of PEM files to a stock client. */
public final class StockTls {
    private StockTls() {}

    public static SSLContext like(FerryConnectionFactory factory) throws JMSException, GeneralSecurityException {
        TlsFiles files = factory.settings(false).tls();
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(files.keyManagers(), new TrustManager[] {files.trustManager()}, null);
        return context;
    }
}
