<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.ferrymq</groupId>
    <artifactId>ferrymq-parent</artifactId>
    <version>0.4.0</version>
  </parent>
  <artifactId>ferrymq-jms-javax</artifactId>
  <description>The FerryMQ client for javax.jms, made from the sources of ferrymq-jms</description>

  <properties>
    <pmd.skip>true</pmd.skip>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>1.17.0</version>
    </dependency>
  </dependencies>

  <build>
    <sourceDirectory>${project.build.directory}/sources</sourceDirectory>
    <resources>
      <resource>
        <directory>../jms/src/main/resources</directory>
      </resource>
    </resources>
    <plugins>
      <plugin>
        <artifactId>maven-antrun-plugin</artifactId>
        <version>3.2.0</version>
        <executions>
          <execution>
            <phase>generate-sources</phase>
            <goals>
              <goal>run</goal>
            </goals>
            <configuration>
              <target>
                <sync todir="${project.build.sourceDirectory}">
                  <fileset dir="${project.basedir}/../jms/src/main/java"/>
                </sync>
                <replace dir="${project.build.sourceDirectory}" token="jakarta.jms" value="javax.jms" encoding="UTF-8"/>
              </target>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
