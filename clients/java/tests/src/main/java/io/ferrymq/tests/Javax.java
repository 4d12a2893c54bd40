package io.ferrymq.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Test;

/** Runs cases again with ferrymq-jms-javax. */
class Javax {
    @Test
    void theJavaxVariantPassesTheSameCases() throws Exception {
        Path classes = Files.createTempDirectory(Site.DIRECTORY, "javax");
        Files.copy(Path.of("tests/src/main/resources/simplelogger.properties"), classes.resolve("simplelogger.properties"));
        String path;
        try (Stream<Path> files = Files.walk(Site.BUILD, 3)) {
            path = files.map(Path::toString).filter(it -> it.matches(".*(/ferrymq-jms-javax/|tests/lib/(junit|slf4j-simple)).*\\.jar")).collect(Collectors.joining(":", classes + ":", ""));
        }
        List<String> javac = new ArrayList<>(List.of("-encoding", "UTF-8", "-proc:none", "-cp", path));
        for (String name : List.of("Suites", "Site", "Relay", "TestXid", "Commits", "Failures", "ServerSessions")) {
            String source = Files.readString(Path.of("tests/src/main/java/io/ferrymq/tests", name + ".java"));
            javac.add(Files.writeString(classes.resolve(name + ".java"), source.replace("jakarta.jms", "javax.jms")).toString());
        }
        javac.addAll(List.of("-d", classes.toString()));
        assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, javac.toArray(new String[0])));
        Site.output(Site.java("-cp", path, Suites.class.getName(), "javax"));
    }
}
