<?xml version="1.0" encoding="UTF-8"?>
<!-- `dependency:unpack` installs the application server of the tests. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.ferrymq</groupId>
  <artifactId>wildfly</artifactId>
  <version>0</version>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <configuration>
          <artifactItems>
            <artifactItem>
              <groupId>org.wildfly</groupId>
              <artifactId>wildfly-dist</artifactId>
              <version>39.0.1.Final</version>
              <type>zip</type>
              <includes>*/jboss-modules.jar,*/modules/**,*/standalone/configuration/**</includes>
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
      </plugin>
    </plugins>
  </build>
</project>
