<!-- Sends each order to an API, and pauses while that fails. -->
<routes xmlns="http://camel.apache.org/schema/spring">
  <route id="billing" routePolicyRef="breaker">
    <from uri="kafka:orders?groupId=billing&amp;autoOffsetReset=earliest"/>
    <removeHeaders pattern="kafka.*"/>
    <to uri="{{env:BILLING_URL}}/invoices?httpMethod=PUT"/>
  </route>
</routes>
