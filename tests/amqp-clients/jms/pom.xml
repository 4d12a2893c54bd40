<?xml version="1.0" encoding="UTF-8"?>
<!-- Names the libraries. The harness compiles the sources, once for each JMS API. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ferrymq</groupId>
  <artifactId>jms-tests</artifactId>
  <version>0</version>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <qpid.version>2.11.0</qpid.version>
  </properties>

  <profiles>
    <profile>
      <id>javax</id>
      <properties>
        <qpid.version>1.17.0</qpid.version>
      </properties>
    </profile>
    <!-- ActiveMQ Classic: its broker, its client, and the Spring that reads activemq.xml. -->
    <profile>
      <id>classic</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.activemq</groupId>
          <artifactId>activemq-spring</artifactId>
          <version>6.4.1</version>
        </dependency>
        <dependency>
          <groupId>org.springframework</groupId>
          <artifactId>spring-context</artifactId>
          <version>7.1.1</version>
        </dependency>
      </dependencies>
    </profile>
    <!-- For the sources in `spring`. -->
    <profile>
      <id>spring</id>
      <dependencies>
        <dependency>
          <groupId>org.springframework</groupId>
          <artifactId>spring-jms</artifactId>
          <version>7.1.1</version>
        </dependency>
        <dependency>
          <groupId>org.springframework</groupId>
          <artifactId>spring-context</artifactId>
          <version>7.1.1</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>

  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>${qpid.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.platform</groupId>
      <artifactId>junit-platform-console-standalone</artifactId>
      <version>6.1.3</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
  </dependencies>

  <build>
    <sourceDirectory>src</sourceDirectory>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions>
          <!-- `dependency:unpack@artemis` installs the reference broker without its web console. -->
          <execution>
            <id>artemis</id>
            <configuration>
              <artifactItems>
                <artifactItem>
                  <groupId>org.apache.artemis</groupId>
                  <artifactId>apache-artemis</artifactId>
                  <version>2.56.0</version>
                  <classifier>bin</classifier>
                  <type>tar.gz</type>
                  <includes>*/bin/**,*/lib/**</includes>
                  <fileMappers>
                    <fileMapper implementation="org.codehaus.plexus.components.io.filemappers.RegExpFileMapper">
                      <pattern>^[^/]+</pattern>
                      <replacement>.</replacement>
                    </fileMapper>
                  </fileMappers>
                </artifactItem>
              </artifactItems>
              <markersDirectory>${outputDirectory}</markersDirectory>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
