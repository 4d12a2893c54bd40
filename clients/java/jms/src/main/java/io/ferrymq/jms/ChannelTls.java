package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Channel;
import io.ferrymq.jms.ccdt.CipherSpec;
import jakarta.jms.JMSException;
import java.security.GeneralSecurityException;
import java.security.KeyManagementException;
import java.security.SecureRandom;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLContextSpi;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLServerSocketFactory;
import javax.net.ssl.SSLSessionContext;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManager;

/** The TLS of one connection. Qpid JMS has no setting for ALPN, so this context presets its engine. */
final class ChannelTls extends SSLContextSpi {
    private final SSLContext base;
    private final Channel channel;
    private final String queueManager;

    private ChannelTls(SSLContext base, Channel channel, String queueManager) {
        this.base = base;
        this.channel = channel;
        this.queueManager = queueManager;
    }

    /** A new context resumes no session, which would skip the check of SSLPEER. */
    static SSLContext context(TlsFiles files, Channel channel, String queueManager) throws JMSException, GeneralSecurityException {
        SSLContext base = SSLContext.getInstance("TLS");
        SSLContext context = new SSLContext(new ChannelTls(base, channel, queueManager), base.getProvider(), base.getProtocol()) {};
        context.init(files.keyManagers(), new TrustManager[] {new PeerCheck(files.trustManager(), channel.peerName())}, null);
        return context;
    }

    @Override
    protected SSLEngine engineCreateSSLEngine(String host, int port) {
        SSLEngine engine = base.createSSLEngine(host, port);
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
