package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Address;
import io.ferrymq.jms.ccdt.Ccdt;
import io.ferrymq.jms.ccdt.Channel;
import jakarta.jms.JMSException;
import java.math.BigInteger;
import java.net.InetAddress;
import java.net.URI;
import java.security.GeneralSecurityException;
import java.security.cert.CertificateException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import javax.net.ssl.SSLHandshakeException;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.ProviderFuture;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.amqp.AmqpProviderFactory;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionRedirectedException;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionRemotelyClosedException;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionSecurityException;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionSecuritySaslException;
import org.apache.qpid.jms.provider.exceptions.ProviderInvalidClientIDException;
import org.apache.qpid.proton.amqp.Symbol;

/** One pass over the table's addresses for a queue manager, and over those that nodes redirect to. */
final class Dialer {
    private static final int REDIRECTS_MAX = 4;
    private static final String HOST = Ccdt.hostName();
    private static final String TOO_OLD = "the server does not serve this library; it needs FerryMQ 0.3 or later, and the port of listen.mq";

    private final Settings settings;
    private final JmsConnectionInfo info;
    private final String virtualHost;
    private final Map<Route, JMSException> failures = new LinkedHashMap<>();
    private boolean hasAlternatives;

    Dialer(Settings settings, JmsConnectionInfo info, String virtualHost) {
        this.settings = settings;
        this.info = info;
        this.virtualHost = virtualHost;
    }

    /** Tries {@code first} before the others and {@code last} after them. Either may be null. */
    Wire dial(Route first, Route last) throws JMSException {
        List<Route> table = routes();
        hasAlternatives = table.size() > 1;
        List<Route> routes = new ArrayList<>(table);
        if (last != null && !table.isEmpty()) {
            // A member of a uniform cluster need not be in the table.
            if (!virtualHost.equals(settings.virtualHost())) {
                routes.add(listed(last, table));
            }
            routes.sort(Comparator.comparing(route -> route.address().equals(last.address())));
        }
        if (first != null && !table.isEmpty()) {
            routes.add(0, first);
        }
        for (Route start : routes) {
            Optional<Route> next = Optional.of(start).filter(route -> !failures.containsKey(route) && !isDown(route.address()));
            String wanted = virtualHost;
            for (int hops = 0; next.isPresent() && hops <= REDIRECTS_MAX; hops++) {
                Route route = listed(next.get(), table);
                try {
                    return open(route, wanted);
                } catch (ProviderInvalidClientIDException inUse) {
                    throw inUse.toJMSException();
                } catch (Exception failure) {
                    failures.put(route, explain(route, failure));
                    next = route.redirected(failure).filter(to -> !isDown(to.address()));
                    wanted = redirectedHost(failure);
                }
            }
            settings.ccdt().reportFailure(start.channel());
        }
        throw summary();
    }

    /** Whether a node has said that the queue manager is about to run elsewhere. */
    boolean isWorthWaiting() {
        // A replica that is taking over has the same code as a node that never runs the queue manager.
        boolean isTakingOver = failures.values().stream().anyMatch(failure -> failure.getMessage().contains("; try again"));
        return (isTakingOver || codes().contains(Reason.STANDBY_Q_MGR)) && hasMetOnlyFailover();
    }

    /** Whether all failures are those of a queue manager that is down or changing its node. */
    boolean hasMetOnlyFailover() {
        return Reason.OF_FAILOVER.containsAll(codes());
    }

    /** Whether every address has refused the client's identity. */
    boolean isLockedOut() {
        return Set.of(Reason.NOT_AUTHORIZED).equals(codes());
    }

    private boolean isDown(Address address) {
        return failures.entrySet().stream().anyMatch(it -> address.equals(it.getKey().address()) && Reason.HOST_NOT_AVAILABLE.equals(it.getValue().getErrorCode()));
    }

    private Set<String> codes() {
        return failures.values().stream().map(JMSException::getErrorCode).collect(Collectors.toSet());
    }

    private List<Route> routes() throws JMSException {
        List<Route> routes = new ArrayList<>();
        for (Channel channel : settings.ccdt().order(settings.queueManager())) {
            if (channel.unusable().isEmpty()) {
                channel.addresses().forEach(address -> routes.add(new Route(channel, address)));
            } else {
                failures.put(new Route(channel, null), Reason.exception(Reason.CLIENT_CONN_ERROR, channel.unusable(), null));
            }
        }
        return routes;
    }

    /** The current table decides on TLS. An address that it lacks gets the entry that led there. */
    private static Route listed(Route route, List<Route> table) {
        if (table.contains(route)) {
            return route;
        }
        boolean isCurrent = table.stream().anyMatch(it -> it.channel().equals(route.channel()));
        return table.stream().filter(it -> it.address().equals(route.address())).findFirst()
                .orElse(isCurrent ? route : new Route(table.get(0).channel(), route.address()));
    }

    /** A standby names the queue manager that it has chosen for a group, because the next node might choose another. */
    private String redirectedHost(Exception failure) {
        if (virtualHost.startsWith("*") && failure instanceof ProviderConnectionRedirectedException redirect
                && Reason.STANDBY_Q_MGR.equals(Reason.of(failure.getMessage(), ""))) {
            return redirect.getRedirectionURI().getQuery().replaceFirst(".*amqp\\.vhost=([^&]*).*", "$1");
        }
        return virtualHost;
    }

    private Wire open(Route route, String wanted) throws Exception {
        ChannelTls tls = tls(route, wanted);
        AmqpProvider amqp = provider(route.address(), tls, wanted);
        try {
            String clientId = info.getClientId();
            amqp.connect(info);
            if (tls != null) {
                if (tls.mismatch().orElse(null) instanceof JMSException wrongServer) {
                    throw wrongServer;
                }
                settings.tls().noteIdentity(amqp.getTransport().getLocalPrincipal());
            }
            ProviderFuture opened = amqp.newProviderFuture();
            info.getExtensionMap().put(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES, (_, _) -> {
                Refusal.watch(amqp, opened);
                return introduction(route.channel());
            });
            amqp.create(info, opened);
            opened.sync();
            Map<Symbol, Object> properties = amqp.getProtonConnection().getRemoteProperties();
            if (properties != null && properties.get(Symbol.valueOf("ferrymq.qmid")) instanceof String id
                    && properties.get(Symbol.valueOf("ferrymq.unit-base")) instanceof String base) {
                List<String> members = properties.get(Symbol.valueOf("ferrymq.members")) instanceof String ids ? List.of(ids.split(" ")) : List.of();
                boolean checksRepeats = properties.containsKey(Symbol.valueOf("ferrymq.checks-repeats"));
                return new Wire(amqp, new Origin(route, amqp.getProtonConnection().getRemoteContainer(), id, new BigInteger(base, 16), members, checksRepeats), clientId);
            }
            throw Reason.exception(Reason.FUNCTION_NOT_SUPPORTED, TOO_OLD, null);
        } catch (Exception failure) {
            amqp.close();
            throw failure;
        }
    }

    /** Null for plain text. */
    private ChannelTls tls(Route route, String wanted) throws JMSException, GeneralSecurityException {
        if (!route.channel().cipherSpec().isEmpty()) {
            return new ChannelTls(settings.tls(), route, Ccdt.requiredName(wanted).orElse(""));
        }
        if (!route.address().isLoopback()) {
            throw Reason.exception(Reason.SSL_INITIALIZATION_ERROR, "plain text is for loopback only; give the entry a cipherSpecification", null);
        }
        return null;
    }

    private AmqpProvider provider(Address address, ChannelTls tls, String wanted) throws Exception {
        AmqpProviderFactory factory = new AmqpProviderFactory();
        String options = "?transport.connectTimeout=" + Math.max(0, info.getConnectTimeout());
        if (tls != null) {
            info.getExtensionMap().put(JmsConnectionExtensions.SSL_CONTEXT, (_, _) -> tls.context());
            factory.setTransportScheme("ssl");
            options += "&transport.verifyHost=" + address.fitsUri();
        }
        Address reachable = address.fitsUri() ? address : Address.of(InetAddress.getByName(address.host()).getHostAddress(), address.port());
        // Qpid JMS reconnects to a redirect's address with this scheme, and so never past the table's checks.
        AmqpProvider amqp = factory.createProvider(new URI(FerryProviderFactory.SCHEME + "://" + reachable + options));
        amqp.setVhost(wanted);
        amqp.setIdleTimeout(settings.heartbeatTimeout());
        settings.signIn().prepare(amqp, info, () -> tls == null || tls.mismatch().isEmpty());
        return amqp;
    }

    private Map<String, Object> introduction(Channel channel) {
        Map<String, Object> properties = new HashMap<>(Map.of("ferrymq.channel", channel.name(), "ferrymq.application", settings.application(), "ferrymq.host", HOST));
        // By this the node knows that a durable subscriber's next connection may reach another queue manager.
        String asked = settings.virtualHost();
        if (asked.startsWith("*") && (asked.length() > 1 || hasAlternatives)) {
            properties.put("ferrymq.group", asked);
        }
        // A single address may be a load balancer's, so its node relays the connection.
        if (hasAlternatives) {
            properties.put("ferrymq.redirect", "true");
        }
        if (settings.isXa()) {
            properties.put("ferrymq.xa", "true");
        }
        return properties;
    }

    private static JMSException explain(Route route, Exception failure) {
        String text = String.valueOf(failure.getMessage());
        String code = Reason.HOST_NOT_AVAILABLE;
        if (failure instanceof ProviderConnectionRedirectedException) {
            return Reason.exception(Reason.STANDBY_Q_MGR, route + ": " + text.replaceFirst("^" + Reason.STANDBY_Q_MGR + " ", ""), failure);
        } else if (failure instanceof ProviderConnectionSecuritySaslException sasl && sasl.isSysTempFailure()) {
            code = Reason.Q_MGR_NOT_AVAILABLE;
        } else if (failure instanceof ProviderConnectionSecurityException) {
            code = Reason.NOT_AUTHORIZED;
        } else if (failure instanceof ProviderConnectionRemotelyClosedException) {
            code = Reason.STANDBY_Q_MGR;
        }
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            if (cause instanceof SSLHandshakeException || cause instanceof CertificateException) {
                code = Reason.SSL_INITIALIZATION_ERROR;
                text = String.valueOf(cause.getMessage());
            }
        }
        if (text.contains("no_application_protocol") || text.contains("header mismatch")) {
            return Reason.exception(Reason.FUNCTION_NOT_SUPPORTED, route + ": " + TOO_OLD, failure);
        }
        return Reason.exception(Reason.of(text, code), route + ": " + text.replaceFirst("^[0-9]{4}:? ", ""), failure);
    }

    /** Names every address, and has the code of the failure that says most. */
    private JMSException summary() {
        List<String> vague = List.of(Reason.Q_MGR_NAME_ERROR, Reason.Q_MGR_NOT_AVAILABLE, Reason.STANDBY_Q_MGR, Reason.HOST_NOT_AVAILABLE);
        JMSException chief = Collections.min(failures.values(), Comparator.comparing(failure -> vague.indexOf(failure.getErrorCode())));
        String all = failures.values().stream().map(failure -> "\n  " + failure.getMessage()).collect(Collectors.joining());
        return Reason.exception(chief.getErrorCode(), "cannot connect to " + virtualHost + ":" + all, chief.getLinkedException());
    }
}
