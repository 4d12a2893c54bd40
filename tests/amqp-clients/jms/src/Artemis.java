import java.io.File;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.ArrayList;
import java.util.List;

/** Runs the Artemis of ARTEMIS_HOME until this JVM ends. It has its own class loader, because it brings another Netty than the client. */
final class Artemis {
    private Artemis() {}

    /** Returns its URL. */
    static String start() throws Exception {
        List<URL> jars = new ArrayList<>();
        for (File jar : new File(System.getenv("ARTEMIS_HOME"), "lib").listFiles((folder, name) -> name.endsWith(".jar") && !name.contains("log4j"))) {
            jars.add(jar.toURI().toURL());
        }
        ClassLoader loader = new URLClassLoader(jars.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
        ClassLoader own = Thread.currentThread().getContextClassLoader();
        Thread.currentThread().setContextClassLoader(loader);
        try {
            Object broker = loader.loadClass("org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ").getConstructor().newInstance();
            call(broker, "setConfigResourcePath", new File("artemis.xml").toURI().toString());
            call(broker, "start");
            Object remoting = call(call(broker, "getActiveMQServer"), "getRemotingService");
            return "amqp://127.0.0.1:" + call(call(remoting, "getAcceptor", "amqp"), "getActualPort");
        } finally {
            Thread.currentThread().setContextClassLoader(own);
        }
    }

    private static Object call(Object target, String method) throws ReflectiveOperationException {
        return target.getClass().getMethod(method).invoke(target);
    }

    private static Object call(Object target, String method, String argument) throws ReflectiveOperationException {
        return target.getClass().getMethod(method, String.class).invoke(target, argument);
    }
}
