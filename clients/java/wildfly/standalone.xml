<?xml version="1.0" encoding="UTF-8"?>
<!-- A small WildFly for message-driven beans on FerryMQ. For another server, copy the resource adapter and the element mdb. -->
<server xmlns="urn:jboss:domain:20.0">
  <extensions>
    <extension module="org.jboss.as.connector"/>
    <extension module="org.jboss.as.deployment-scanner"/>
    <extension module="org.jboss.as.ee"/>
    <extension module="org.jboss.as.ejb3"/>
    <extension module="org.jboss.as.naming"/>
    <extension module="org.jboss.as.transactions"/>
  </extensions>
  <profile>
    <subsystem xmlns="urn:jboss:domain:resource-adapters:7.1">
      <resource-adapters>
        <resource-adapter id="ferrymq">
          <module id="org.jboss.genericjms"/>
          <transaction-support>XATransaction</transaction-support>
          <connection-definitions>
            <!-- Recovery finds the branches of the beans through this factory, so it is needed even if nothing sends. -->
            <connection-definition class-name="org.jboss.resource.adapter.jms.JmsManagedConnectionFactory" jndi-name="java:/jms/FerryMQ" pool-name="FerryMQ">
              <config-property name="JndiParameters">java.naming.factory.initial=io.ferrymq.jms.FerryInitialContextFactory</config-property>
              <config-property name="ConnectionFactory">XAConnectionFactory</config-property>
              <!-- Without this the adapter does not enlist a JMSContext, and the library refuses its work. -->
              <config-property name="SessionDefaultType">jakarta.jms.JMSContext</config-property>
              <security>
                <application/>
              </security>
              <recovery>
                <!-- WildFly recovers nothing without these. Give those of the beans' user. -->
                <recover-credential user-name="app" password="${env.RECOVERY_PASSWORD}"/>
              </recovery>
            </connection-definition>
          </connection-definitions>
        </resource-adapter>
      </resource-adapters>
    </subsystem>
    <subsystem xmlns="urn:jboss:domain:ejb3:10.0">
      <mdb>
        <resource-adapter-ref resource-adapter-name="ferrymq"/>
        <bean-instance-pool-ref pool-name="beans"/>
      </mdb>
      <pools>
        <bean-instance-pools>
          <strict-max-pool name="beans" max-pool-size="15"/>
        </bean-instance-pools>
      </pools>
      <timer-service thread-pool-name="timers" default-data-store="timers">
        <data-stores>
          <file-data-store name="timers" path="timers" relative-to="jboss.server.data.dir"/>
        </data-stores>
      </timer-service>
      <thread-pools>
        <thread-pool name="timers">
          <max-threads count="2"/>
        </thread-pool>
      </thread-pools>
    </subsystem>
    <subsystem xmlns="urn:jboss:domain:transactions:6.0">
      <core-environment node-identifier="orders1">
        <process-id>
          <uuid/>
        </process-id>
      </core-environment>
      <recovery-environment socket-binding="recovery" status-socket-binding="status"/>
      <object-store path="tx-object-store" relative-to="jboss.server.data.dir"/>
    </subsystem>
    <subsystem xmlns="urn:jboss:domain:jca:6.0">
      <archive-validation enabled="false"/>
      <bean-validation enabled="false"/>
      <default-workmanager>
        <short-running-threads>
          <core-threads count="50"/>
          <queue-length count="50"/>
          <max-threads count="50"/>
        </short-running-threads>
      </default-workmanager>
      <cached-connection-manager/>
    </subsystem>
    <subsystem xmlns="urn:jboss:domain:deployment-scanner:2.0">
      <deployment-scanner path="deployments" relative-to="jboss.server.base.dir"/>
    </subsystem>
    <subsystem xmlns="urn:jboss:domain:ee:6.0"/>
    <subsystem xmlns="urn:jboss:domain:naming:2.0"/>
  </profile>
  <interfaces>
    <interface name="local">
      <inet-address value="127.0.0.1"/>
    </interface>
  </interfaces>
  <socket-binding-group name="sockets" default-interface="local">
    <socket-binding name="recovery" port="0"/>
    <socket-binding name="status" port="0"/>
  </socket-binding-group>
</server>
