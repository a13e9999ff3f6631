import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.connect.mirror.MirrorMaker;

/**
 * Runs MirrorMaker 2 in both directions, and checks that records, topic settings and group offsets
 * are replicated. Usage: BOOTSTRAP PREFIX BOOTSTRAP
 */
public class Mirror {
    static final int RECORDS = 200;

    record Side(String name, String servers, Admin admin) {}

    static Properties settings(Side side, Object... more) {
        Answers.servers = side.servers;
        return Answers.settings(more);
    }

    /** Creates a topic with a setting and records, and a group that has consumed half of them. */
    static void fill(Side side) throws Exception {
        String topic = Answers.name("orders");
        side.admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1).configs(Map.of("retention.ms", "7200000", "compression.type", "lz4", "min.cleanable.dirty.ratio", "0.3")))).all().get();
        try (var producer = new KafkaProducer<>(settings(side), new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < RECORDS; i++) producer.send(new ProducerRecord<>(topic, side.name + " " + i));
        }
        var place = new TopicPartition(topic, 0);
        side.admin.alterConsumerGroupOffsets(Answers.name("readers"), Map.of(place, new OffsetAndMetadata(RECORDS / 2))).all().get();
    }

    static Map<String, String> maker(Side one, Side other) {
        var settings = new HashMap<String, String>(Map.of("clusters", one.name + "," + other.name,
            one.name + ".bootstrap.servers", one.servers, other.name + ".bootstrap.servers", other.servers,
            "replication.factor", "1", "emit.checkpoints.interval.seconds", "1", "sync.group.offsets.enabled", "true", "sync.group.offsets.interval.seconds", "1",
            "refresh.topics.interval.seconds", "2", "topics", Answers.prefix + ".*"));
        for (Side[] way : new Side[][] {{one, other}, {other, one}}) settings.put(way[0].name + "->" + way[1].name + ".enabled", "true");
        for (String topic : List.of("checkpoints", "heartbeats", "offset-syncs", "offset.storage", "status.storage", "config.storage"))
            settings.put(topic + (topic.endsWith("storage") ? "" : ".topic") + ".replication.factor", "1");
        settings.put("groups", Answers.prefix + ".*");
        settings.put("offset.lag.max", "0");
        settings.put("sync.topic.acls.enabled", "false");
        settings.put("offset.flush.interval.ms", "1000");
        settings.put("plugin.discovery", "service_load");
        return settings;
    }

    static void check(Side from, Side to) throws Exception {
        String topic = from.name + "." + Answers.name("orders");
        var place = new TopicPartition(topic, 0);
        var got = new ArrayList<String>();
        long until = System.currentTimeMillis() + 90_000;
        try (var consumer = new KafkaConsumer<>(settings(to, "auto.offset.reset", "earliest"), new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(place));
            while (got.size() < RECORDS && System.currentTimeMillis() < until)
                for (var record : consumer.poll(Duration.ofMillis(200))) got.add(record.value());
        }
        for (int i = 0; i < RECORDS; i++) Pipeline.check(i < got.size() && got.get(i).equals(from.name + " " + i), topic + ": " + got);
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        Pipeline.check("7200000".equals(to.admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value()), "its setting came with it");
        Map<TopicPartition, OffsetAndMetadata> offsets = Map.of();
        while (!offsets.containsKey(place) && System.currentTimeMillis() < until) {
            Thread.sleep(200);
            offsets = to.admin.listConsumerGroupOffsets(Answers.name("readers")).partitionsToOffsetAndMetadata().get();
        }
        // The translated offset must not be ahead of the group's committed offset.
        Pipeline.check(offsets.containsKey(place) && offsets.get(place).offset() <= RECORDS / 2, offsets);
    }

    static Side side(String name, String servers) {
        Answers.servers = servers;
        return new Side(name, servers, Pipeline.admin());
    }

    public static void main(String[] args) throws Exception {
        Answers.prefix = args[1];
        Side one = side("one", args[0]), other = side("other", args[2]);
        fill(one);
        fill(other);
        new MirrorMaker(maker(one, other)).start();
        check(one, other);
        check(other, one);
        Runtime.getRuntime().halt(0);
    }
}
