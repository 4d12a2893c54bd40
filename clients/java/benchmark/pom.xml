<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.ferrymq</groupId>
    <artifactId>ferrymq-parent</artifactId>
    <version>0.4.0</version>
  </parent>
  <artifactId>ferrymq-benchmark</artifactId>
  <description>The program of `cargo xtask bench --only java`</description>

  <dependencies>
    <!-- It sets up Narayana. -->
    <dependency>
      <groupId>io.ferrymq</groupId>
      <artifactId>ferrymq-bridge</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>io.ferrymq</groupId>
      <artifactId>ferrymq-jms</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.artemis</groupId>
      <artifactId>artemis-jakarta-client</artifactId>
      <version>2.58.0</version>
    </dependency>
  </dependencies>
</project>
