package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.TextFile;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Path;
import java.util.function.BiFunction;
import java.util.function.BooleanSupplier;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;

/**
 * A connection's password, or else its token. Any of the parts may be null.
 *
 * @param password the application's password, or its extension that supplies one
 */
record SignIn(BiFunction<Connection, URI, Object> password, String token, String tokenFile) {
    static SignIn of(JmsConnectionInfo info, String token, String tokenFile) {
        String given = info.getPassword();
        boolean hasPassword = given != null && !given.isEmpty();
        return new SignIn(info.getExtensionMap().getOrDefault(JmsConnectionExtensions.PASSWORD_OVERRIDE, hasPassword ? (_, _) -> given : null), token, tokenFile);
    }

    /** Qpid JMS asks for the secret after the TLS handshake, and gets it only if the server {@code isTrusted} then. */
    void prepare(AmqpProvider amqp, JmsConnectionInfo info, BooleanSupplier isTrusted) throws JMSException {
        String bearer = password == null ? currentToken() : null;
        if (bearer != null) {
            // Qpid JMS would prefer PLAIN, and needs a user, which the node ignores.
            amqp.setSaslMechanisms(new String[] {"XOAUTH2"});
            info.getExtensionMap().put(JmsConnectionExtensions.USERNAME_OVERRIDE, (_, _) -> "token");
        }
        BiFunction<Connection, URI, Object> secret = password == null ? (_, _) -> bearer : password;
        info.getExtensionMap().put(JmsConnectionExtensions.PASSWORD_OVERRIDE, (connection, uri) -> isTrusted.getAsBoolean() ? secret.apply(connection, uri) : null);
    }

    /** The file is read for each network connection, because the token of the first may have expired. */
    private String currentToken() throws JMSException {
        try {
            String text = token == null && tokenFile != null ? TextFile.read(Path.of(tokenFile)) : token;
            if (text != null && !text.strip().matches("\\p{Graph}+")) {
                throw new IOException("it must be one word of ASCII characters");
            }
            return text == null ? null : text.strip();
        } catch (IOException failure) {
            throw Reason.exception(Reason.KEY_REPOSITORY_ERROR, "cannot read the token: " + failure + "; check token or tokenFile", failure);
        }
    }
}
