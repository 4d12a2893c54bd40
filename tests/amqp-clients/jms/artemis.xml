<?xml version="1.0" encoding="UTF-8"?>
<!-- The reference for generated programs: Artemis in memory, on a free loopback port. -->
<configuration xmlns="urn:activemq">
  <core xmlns="urn:activemq:core">
    <persistence-enabled>false</persistence-enabled>
    <security-enabled>false</security-enabled>
    <jmx-management-enabled>false</jmx-management-enabled>
    <configuration-file-refresh-period>-1</configuration-file-refresh-period>
    <max-disk-usage>-1</max-disk-usage>
    <acceptors>
      <acceptor name="amqp">tcp://127.0.0.1:0?protocols=AMQP;useEpoll=false</acceptor>
    </acceptors>
  </core>
</configuration>
