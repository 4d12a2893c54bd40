import java.io.File;
import java.net.MalformedURLException;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;

/** The libraries of another broker. They are called by reflection, so that the other tests compile without them. */
final class Jars {
    private final ClassLoader loader;

    Jars(File folder, ClassLoader parent) {
        List<URL> jars = new ArrayList<>();
        for (File jar : folder.listFiles((ignored, name) -> name.endsWith(".jar") && !name.contains("log4j"))) {
            try {
                jars.add(jar.toURI().toURL());
            } catch (MalformedURLException error) {
                throw new IllegalArgumentException(error);
            }
        }
        loader = new URLClassLoader(jars.toArray(URL[]::new), parent);
    }

    Class<?> load(String name) throws ClassNotFoundException {
        return loader.loadClass(name);
    }

    /** Runs code that finds its resources through the context class loader. */
    <T> T run(Callable<T> code) throws Exception {
        ClassLoader own = Thread.currentThread().getContextClassLoader();
        Thread.currentThread().setContextClassLoader(loader);
        try {
            return code.call();
        } finally {
            Thread.currentThread().setContextClassLoader(own);
        }
    }

    /** Calls a chain of methods without arguments, such as "getServer.getName". */
    static Object call(Object target, String methods) throws ReflectiveOperationException {
        Object result = target;
        for (String method : methods.split("\\.")) {
            result = result.getClass().getMethod(method).invoke(result);
        }
        return result;
    }

    static Object call(Object target, String method, String argument) throws ReflectiveOperationException {
        return target.getClass().getMethod(method, String.class).invoke(target, argument);
    }
}
