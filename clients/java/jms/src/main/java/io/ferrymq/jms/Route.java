package io.ferrymq.jms;

import io.ferrymq.jms.ccdt.Address;
import io.ferrymq.jms.ccdt.Channel;
import java.net.URI;
import java.util.Optional;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionRedirectedException;

/** An address, and the entry whose channel and TLS settings apply there. */
record Route(Channel channel, Address address) {
    /** Where a node has sent the client, if that is what the failure means. */
    Optional<Route> redirected(Exception failure) {
        if (failure instanceof ProviderConnectionRedirectedException redirect) {
            URI to = redirect.getRedirectionURI();
            return Optional.of(new Route(channel, Address.of(to.getHost(), to.getPort())));
        }
        return Optional.empty();
    }

    @Override
    public String toString() {
        return channel.name() + " at " + address;
    }
}
