package io.ferrymq.jms;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.net.URI;
import java.util.List;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFactory;
import org.apache.qpid.jms.provider.ProviderFutureFactory;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;

/** Internal. Qpid JMS loads it for each attempt to reconnect. The table decides where that leads, not the URI. */
public final class FerryProviderFactory extends ProviderFactory {
    static final String SCHEME = "ferrymq";

    @Override
    public Provider createProvider(URI uri) {
        return (Provider) Proxy.newProxyInstance(Provider.class.getClassLoader(), new Class<?>[] {Provider.class}, new Attempt());
    }

    @Override
    public Provider createProvider(URI uri, ProviderFutureFactory futures) {
        return createProvider(uri);
    }

    @Override
    public String getName() {
        return "FerryMQ";
    }

    /**
     * Learns its connection only from {@code connect}, and is that connection's next wire from then on. Without a wire it fails the first
     * call after that instead, because Qpid JMS logs each failure of {@code connect}.
     */
    private static final class Attempt implements InvocationHandler {
        private Wire wire;

        @Override
        public Object invoke(Object proxy, Method method, Object[] arguments) throws Throwable {
            if (wire == null) {
                return withoutWire(method, arguments);
            }
            try {
                return method.invoke(wire, arguments);
            } catch (InvocationTargetException thrown) {
                throw thrown.getCause();
            }
        }

        private Object withoutWire(Method method, Object... arguments) throws ProviderException {
            if ("connect".equals(method.getName())) {
                wire = ((FerryConnection) ((JmsConnectionInfo) arguments[0]).getConnection()).connector().next().orElse(null);
            } else if (List.of(method.getExceptionTypes()).contains(ProviderException.class)) {
                throw new ProviderIOException("the queue manager is not reachable");
            }
            return method.getReturnType() == List.class ? List.of() : null;
        }
    }
}
