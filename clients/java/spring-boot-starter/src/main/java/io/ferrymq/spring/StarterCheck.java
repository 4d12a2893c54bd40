package io.ferrymq.spring;

import org.springframework.boot.SpringBootVersion;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.util.ClassUtils;

/** Names the right starter, before the wrong one fails on a duplicate or missing bean. */
final class StarterCheck implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    @Override
    public void initialize(ConfigurableApplicationContext context) {
        boolean isBoot3 = SpringBootVersion.getVersion().startsWith("3.");
        if (isBoot3 == ClassUtils.isPresent(FerryAutoConfiguration.BOOT_4 + "JmsAutoConfiguration", context.getClassLoader())) {
            throw new IllegalStateException("this FerryMQ starter does not fit Spring Boot " + SpringBootVersion.getVersion()
                    + "; replace it with io.ferrymq:ferrymq-spring-boot" + (isBoot3 ? "3" : "") + "-starter");
        }
    }
}
