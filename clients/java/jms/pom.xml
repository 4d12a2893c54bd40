<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.ferrymq</groupId>
    <artifactId>ferrymq-parent</artifactId>
    <version>0.4.0</version>
  </parent>
  <artifactId>ferrymq-jms</artifactId>
  <description>The FerryMQ client for jakarta.jms</description>

  <!-- The library extends classes that Qpid JMS does not document. Run all tests before you change its version. -->
  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>2.11.0</version>
    </dependency>
  </dependencies>
</project>
