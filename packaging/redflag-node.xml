<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>RedFlag node</short>
  <description>Agents and other nodes reach this node. The operator API is not included.</description>
  <port protocol="tcp" port="7420"/>
</service>
