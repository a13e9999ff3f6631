//! Settings of groups.

known! { GROUP:
    "consumer.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The minimum time between assignment updates in this consumer group.";
    "consumer.heartbeat.interval.ms" Int("5000") From(1), Dynamic,
        "The heartbeat interval for members of this consumer group.";
    "consumer.session.timeout.ms" Int("45000") From(1), Dynamic,
        "A member of this consumer group is removed after this long without a heartbeat.";
    "share.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The minimum time between assignment updates in this share group.";
    "share.auto.offset.reset" String("latest") Any, Dynamic,
        "Where this share group starts reading: earliest, latest, or by_duration:DURATION.";
    "share.delivery.count.limit" Int("5") From(2), Dynamic,
        "The maximum number of times that a record is delivered.";
    "share.heartbeat.interval.ms" Int("5000") From(1), Dynamic,
        "The heartbeat interval for members of this share group.";
    "share.isolation.level" String("read_uncommitted")
        OneOf(&["read_committed", "read_uncommitted"]), Dynamic,
        "Whether this share group receives records of open and aborted transactions.";
    "share.partition.max.record.locks" Int("2000") From(100), Dynamic,
        "The maximum number of locked records per partition.";
    "share.record.lock.duration.ms" Int("30000") From(1000), Dynamic,
        "How long a record stays locked for the member that acquired it.";
    "share.renew.acknowledge.enable" Boolean("true") Any, Dynamic,
        "Whether a member can renew its lock on a record.";
    "share.session.timeout.ms" Int("45000") From(1), Dynamic,
        "A member of this share group is removed after this long without a heartbeat.";
    "streams.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The minimum time between assignment updates in this streams group.";
    "streams.heartbeat.interval.ms" Int("5000") From(1), Dynamic,
        "The heartbeat interval for members of this streams group.";
    "streams.initial.rebalance.delay.ms" Int("3000") From(0), Dynamic,
        "How long this streams group waits for more members when it is new.";
    "streams.num.standby.replicas" Int("0") From(0), Dynamic,
        "The number of standby replicas of each task.";
    "streams.session.timeout.ms" Int("45000") From(1), Dynamic,
        "A member of this streams group is removed after this long without a heartbeat.";
}
