//! The names of client settings in Kafka 4.0 and librdkafka 2.15 that may affect delivery.

use seedlog_text::is_listed;

use crate::origin::Scope;

const PRODUCER: &str = "acks request.required.acks retries message.send.max.retries batch.size \
    batch.num.messages buffer.memory compression.type delivery.timeout.ms message.timeout.ms \
    enable.idempotence enable.gapless.guarantee linger.ms max.block.ms max.in.flight \
    max.in.flight.requests.per.connection max.request.size partitioner partitioner.class \
    partitioner.ignore.keys queue.buffering.max.messages queue.buffering.max.kbytes \
    queue.buffering.max.ms queue.buffering.backpressure.threshold sticky.partitioning.linger.ms \
    transactional.id transaction.timeout.ms key.serializer value.serializer";
const CONSUMER: &str = "auto.commit.interval.ms auto.offset.reset check.crcs enable.auto.commit \
    enable.auto.offset.store fetch.max.bytes fetch.max.wait.ms fetch.wait.max.ms fetch.min.bytes \
    group.id group.instance.id group.protocol group.remote.assignor heartbeat.interval.ms \
    isolation.level max.partition.fetch.bytes max.poll.interval.ms max.poll.records \
    partition.assignment.strategy queued.min.messages queued.max.messages.kbytes \
    session.timeout.ms default.api.timeout.ms key.deserializer value.deserializer";
const COMMON: &str = "bootstrap.servers allow.auto.create.topics client.rack \
    connections.max.idle.ms interceptor.classes message.max.bytes metadata.max.age.ms \
    metadata.recovery.strategy reconnect.backoff.ms reconnect.backoff.max.ms request.timeout.ms \
    retry.backoff.ms retry.backoff.max.ms socket.timeout.ms socket.connection.setup.timeout.ms \
    topic.metadata.refresh.interval.ms";
const STREAMS: &str = "application.id commit.interval.ms num.standby.replicas num.stream.threads \
    max.warmup.replicas poll.ms probing.rebalance.interval.ms processing.guarantee \
    replication.factor task.timeout.ms default.deserialization.exception.handler \
    default.production.exception.handler deserialization.exception.handler \
    production.exception.handler processing.exception.handler";

/// Returns the client that has a setting, or [`Scope::Clients`] if all have it.
pub fn owner(name: &str) -> Option<Scope> {
    [
        (PRODUCER, Scope::Producer),
        (CONSUMER, Scope::Consumer),
        (COMMON, Scope::Clients),
        (STREAMS, Scope::Streams),
    ]
    .into_iter()
    .find_map(|(names, scope)| is_listed(names, name).then_some(scope))
}

/// Returns the name of a producer's or consumer's setting from any spelling of it.
pub fn from_any_spelling(key: &str) -> Option<&'static str> {
    let key = seedlog_text::letters(key);
    let mut names = [PRODUCER, CONSUMER, COMMON].into_iter().flat_map(|it| it.split(' '));
    names.find(|name| name.bytes().filter(|c| *c != b'.').eq(key.bytes()))
}
