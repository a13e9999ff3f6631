<!-- Copies orders to invoices, and reads an order again if that fails. -->
<routes xmlns="http://camel.apache.org/schema/spring">
  <route id="billing">
    <from uri="kafka:orders?groupId=billing&amp;autoOffsetReset=earliest&amp;breakOnFirstError=true"/>
    <to uri="kafka:invoices"/>
  </route>
</routes>
