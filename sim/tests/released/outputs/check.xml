<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="10" failures="0">
  <testsuite name="TOPIC" tests="10" failures="0">
    <testcase classname="TOPIC" name="broker crash"><system-out>loss: 1 lost; duplicates: 1 duplicated; reordering: -; longest stall: 9.0 s</system-out></testcase>
    <testcase classname="TOPIC" name="broker crash, followers behind"><system-out>loss: 231 lost; duplicates: -; reordering: -; longest stall: 54.8 s</system-out></testcase>
    <testcase classname="TOPIC" name="all in-sync replicas crash"><system-out>loss: -; duplicates: -; reordering: -; longest stall: 43.2 s</system-out></testcase>
    <testcase classname="TOPIC" name="power loss"><system-out>loss: 1 lost; duplicates: -; reordering: 2 reordered; longest stall: 30.7 s</system-out></testcase>
    <testcase classname="TOPIC" name="power loss, followers behind"><system-out>loss: 231 lost; duplicates: -; reordering: 2 reordered, 1 misordered; longest stall: 76.4 s</system-out></testcase>
    <testcase classname="TOPIC" name="power loss, group coordinator"><system-out>loss: -; duplicates: -; reordering: -; longest stall: 22.8 s</system-out></testcase>
    <testcase classname="TOPIC" name="zone outage"><system-out>loss: 1 lost; duplicates: -; reordering: 2 reordered; longest stall: 30.5 s</system-out></testcase>
    <testcase classname="TOPIC" name="rolling restart"><system-out>loss: -; duplicates: -; reordering: 26 reordered, 8 misordered; longest stall: 4.9 s</system-out></testcase>
    <testcase classname="TOPIC" name="slow network"><system-out>loss: -; duplicates: 5 duplicated; reordering: 1 misordered; longest stall: 32.6 s</system-out></testcase>
    <testcase classname="TOPIC" name="deployment"><system-out>loss: -; duplicates: -; reordering: -; longest stall: 794 ms</system-out></testcase>
  </testsuite>
</testsuites>
