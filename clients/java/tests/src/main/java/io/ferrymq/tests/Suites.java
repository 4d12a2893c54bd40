package io.ferrymq.tests;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.platform.console.ConsoleLauncher;

/** Runs the cases that share a cluster; see tests/tests/amqp/library.rs. FERRYMQ_JAVA_CASES=Class#method,Class chooses others. */
final class Suites {
    private static final Map<String, String> CASES = Map.of(
            "library", "io.ferrymq.jms.ccdt.Vectors,Stock,Connecting,Commits,Failures,Branches,Encryption,EmptyCommits,ServerSessions,Pools,Ids,Starter,Javax,DroppedIds,Identities",
            "javax", "Commits,Failures,ServerSessions",
            "boot", "SpringBoot,Commits",
            "uniform", "Uniform",
            "teams", "Teams",
            "transfers", "Transfers",
            "servers", "WildFly,Bridging");

    private Suites() {}

    public static void main(String[] arguments) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly)));
        List<String> options = new ArrayList<>(List.of("execute", "--fail-if-no-tests", "--disable-banner", "--disable-ansi-colors", "--details=testfeed",
                "--include-engine=junit-jupiter", "--config=junit.jupiter.execution.timeout.default=300"));
        for (String name : System.getenv().getOrDefault("FERRYMQ_JAVA_CASES", CASES.get(arguments[0])).split(",")) {
            options.addAll(List.of(name.contains("#") ? "-m" : "-c", name.contains(".") ? name : "io.ferrymq.tests." + name));
        }
        ConsoleLauncher.main(options.toArray(new String[0]));
    }
}
