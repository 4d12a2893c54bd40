<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.ferrymq</groupId>
    <artifactId>ferrymq-parent</artifactId>
    <version>0.4.0</version>
  </parent>
  <artifactId>ferrymq-spring-boot3-starter</artifactId>
  <description>Configures JMS in Spring Boot 3 for FerryMQ, made from the sources of ferrymq-spring-boot-starter</description>

  <properties>
    <pmd.skip>true</pmd.skip>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.ferrymq</groupId>
      <artifactId>ferrymq-jms</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter</artifactId>
      <version>3.5.16</version>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-jms</artifactId>
      <version>6.2.19</version>
    </dependency>
  </dependencies>

  <build>
    <sourceDirectory>../spring-boot-starter/src/main/java</sourceDirectory>
    <resources>
      <resource>
        <directory>../spring-boot-starter/src/main/resources</directory>
      </resource>
    </resources>
  </build>
</project>
