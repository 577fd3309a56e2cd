<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>lease-store</groupId>
    <artifactId>fence-client-parent</artifactId>
    <version>${revision}</version>
  </parent>
  <artifactId>fence-client-junit</artifactId>
  <name>lease-store JUnit extension</name>
  <description>A JUnit extension that runs lease-store for tests</description>

  <dependencies>
    <dependency>
      <groupId>lease-store</groupId>
      <artifactId>fence-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>${junit.version}</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
