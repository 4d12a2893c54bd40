package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Channel;
import io.ferrymq.jms.ccdt.CipherSpec;
import io.ferrymq.jms.ccdt.PeerPattern;
import jakarta.jms.JMSException;
import java.security.GeneralSecurityException;
import java.security.KeyManagementException;
import java.security.SecureRandom;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.Stream;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLContextSpi;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLPeerUnverifiedException;
import javax.net.ssl.SSLServerSocketFactory;
import javax.net.ssl.SSLSessionContext;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManager;

/** The TLS of one connection. Qpid JMS has no setting for ALPN, so this context presets its engine. */
final class ChannelTls extends SSLContextSpi {
    private static final int DNS_NAME = 2;

    private final SSLContext base;
    private final Route route;
    private final String queueManager;
    private volatile SSLEngine engine;

    ChannelTls(TlsFiles files, Route route, String queueManager) throws JMSException, GeneralSecurityException {
        base = files.context(route.channel().certificateLabel());
        this.route = route;
        this.queueManager = queueManager;
    }

    SSLContext context() {
        return new SSLContext(this, base.getProvider(), base.getProtocol()) {};
    }

    /** After the handshake: why this is the wrong server, if it is. It checks SSLPEER, and a host name that Java cannot check. */
    Optional<JMSException> mismatch() {
        try {
            X509Certificate server = (X509Certificate) engine.getSession().getPeerCertificates()[0];
            String host = route.address().host();
            if (!route.address().fitsUri() && !hasName(server, host)) {
                throw new CertificateException("the server's certificate does not have the name " + host + "; add it, or correct the address");
            }
            String peerName = route.channel().peerName();
            if (PeerPattern.parse(peerName).matches(server.getSubjectX500Principal(), server.getSerialNumber())) {
                return Optional.empty();
            }
            return Optional.of(Reason.exception(Reason.SSL_PEER_NAME_MISMATCH, "the server is '" + server.getSubjectX500Principal().getName()
                    + "', which does not match SSLPEER '" + peerName + "'; check the entry's address and certificatePeerName", null));
        } catch (SSLPeerUnverifiedException | CertificateException failure) {
            return Optional.of(Reason.exception(Reason.SSL_INITIALIZATION_ERROR, String.valueOf(failure.getMessage()), failure));
        }
    }

    private static boolean hasName(X509Certificate server, String host) throws CertificateException {
        String name = host.toLowerCase(Locale.ROOT).replaceFirst("\\.$", "");
        List<String> matching = List.of(name, name.replaceFirst("^[^.]+\\.", "*."));
        return Stream.ofNullable(server.getSubjectAlternativeNames()).flatMap(Collection::stream)
                .anyMatch(entry -> entry.get(0).equals(DNS_NAME) && matching.contains(entry.get(1).toString().toLowerCase(Locale.ROOT)));
    }

    @Override
    protected SSLEngine engineCreateSSLEngine(String host, int port) {
        Channel channel = route.channel();
        // Without a port, an application's context resumes no session, which would skip the channel's CERTLABL.
        engine = base.createSSLEngine(host, -1);
        engine.setUseClientMode(true);
        SSLParameters parameters = engine.getSSLParameters();
        CipherSpec.restrict(channel.cipherSpec(), parameters);
        // With the second, the node applies the channel's CERTLABL and SSLCIPH.
        parameters.setApplicationProtocols(new String[] {"amqp", "ferrymq:" + channel.name() + ":" + queueManager});
        engine.setSSLParameters(parameters);
        return engine;
    }

    @Override
    protected SSLEngine engineCreateSSLEngine() {
        return engineCreateSSLEngine(null, -1);
    }

    @Override
    protected void engineInit(KeyManager[] keys, TrustManager[] trust, SecureRandom random) throws KeyManagementException {
        base.init(keys, trust, random);
    }

    @Override
    protected SSLSocketFactory engineGetSocketFactory() {
        return base.getSocketFactory();
    }

    @Override
    protected SSLServerSocketFactory engineGetServerSocketFactory() {
        return base.getServerSocketFactory();
    }

    @Override
    protected SSLSessionContext engineGetServerSessionContext() {
        return base.getServerSessionContext();
    }

    @Override
    protected SSLSessionContext engineGetClientSessionContext() {
        return base.getClientSessionContext();
    }
}
