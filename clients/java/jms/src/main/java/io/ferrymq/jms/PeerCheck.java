package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.PeerPattern;
import java.net.Socket;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.X509ExtendedTrustManager;
import javax.security.auth.x500.X500Principal;

/** Checks SSLPEER after the chain and the host name. That is within the handshake, so a wrong server never sees a password. */
final class PeerCheck extends X509ExtendedTrustManager {
    private final X509ExtendedTrustManager trusted;
    private final String peerName;

    PeerCheck(X509ExtendedTrustManager trusted, String peerName) {
        this.trusted = trusted;
        this.peerName = peerName;
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine) throws CertificateException {
        trusted.checkServerTrusted(chain, type, engine);
        X500Principal subject = chain[0].getSubjectX500Principal();
        if (!PeerPattern.parse(peerName).matches(subject, chain[0].getSerialNumber())) {
            throw new CertificateException(Reason.SSL_PEER_NAME_MISMATCH + ": the server is '" + subject.getName()
                    + "', which does not match SSLPEER '" + peerName + "'; check the entry's address and certificatePeerName");
        }
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket) throws CertificateException {
        throw otherUse();
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type) throws CertificateException {
        throw otherUse();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine) throws CertificateException {
        throw otherUse();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket) throws CertificateException {
        throw otherUse();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type) throws CertificateException {
        throw otherUse();
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
        return trusted.getAcceptedIssuers();
    }

    private static CertificateException otherUse() {
        return new CertificateException("this trust manager serves only a client's SSLEngine");
    }
}
