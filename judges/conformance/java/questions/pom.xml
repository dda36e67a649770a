<project>
  <!-- PostgreSQL's JDBC driver. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId>
  <artifactId>questions</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.postgresql</groupId><artifactId>postgresql</artifactId><version>42.7.15</version></dependency>
  </dependencies>
</project>
