package io.ferrymq.tests;

/** Runs the Artemis on the class path, with the configuration at a URL. */
final class ArtemisServer {
    private ArtemisServer() {}

    public static void main(String[] arguments) throws ReflectiveOperationException {
        Class<?> type = Class.forName("org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ");
        Object server = type.getConstructor().newInstance();
        type.getMethod("setConfigResourcePath", String.class).invoke(server, arguments[0]);
        type.getMethod("start").invoke(server);
        System.out.println("ready");
    }
}
