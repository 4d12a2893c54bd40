<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.ferrymq</groupId>
    <artifactId>ferrymq-parent</artifactId>
    <version>0.4.0</version>
  </parent>
  <artifactId>ferrymq-spring-boot-starter</artifactId>
  <description>Configures JMS in Spring Boot 4 for FerryMQ</description>

  <dependencies>
    <dependency>
      <groupId>io.ferrymq</groupId>
      <artifactId>ferrymq-jms</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-jms</artifactId>
      <version>4.2.1</version>
    </dependency>
  </dependencies>
</project>
