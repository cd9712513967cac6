<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>RedFlag agent</short>
  <description>The machines of a site find each other and share their downloads.</description>
  <port protocol="tcp" port="7424"/>
  <port protocol="udp" port="7422"/>
</service>
