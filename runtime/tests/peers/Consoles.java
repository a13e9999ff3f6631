import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.*;

/** Makes the calls behind the pages of AKHQ and kafka-ui, and prints what the pages would show. */
public class Consoles {
    static Admin admin() { return Answers.admin; }

    interface Page { Object show() throws Exception; }

    /** Prints the content of a page, or its error code. */
    static void page(String what, Page page) {
        Object[] shown = new Object[1];
        Object error = Answers.thrown(() -> shown[0] = page.show());
        System.out.println(what + ": " + (error.equals(0) ? shown[0] : "error " + error));
    }

    static ConfigResource topic(String name) { return new ConfigResource(ConfigResource.Type.TOPIC, Answers.name(name)); }

    static final ConfigResource BROKER = new ConfigResource(ConfigResource.Type.BROKER, "1");

    /** Fetches settings as the pages do: with sources, synonyms and documentation. */
    static Config settings(ConfigResource of) throws Exception {
        var options = new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
        return admin().describeConfigs(List.of(of), options).all().get().get(of);
    }

    static void overview() {
        page("brokers", () -> {
            var cluster = admin().describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
            return cluster.nodes().get().stream().map(Node::idString).toList() + " " + (cluster.controller().get() != null) + " " + new TreeSet<>(cluster.authorizedOperations().get());
        });
        page("features", () -> admin().describeFeatures().featureMetadata().get().finalizedFeatures().containsKey("transaction.version"));
        page("quorum", () -> admin().describeMetadataQuorum().quorumInfo().get().voters().size());
        page("settings of a broker", () -> {
            var all = settings(BROKER);
            return List.of("auto.create.topics.enable", "delete.topic.enable", "log.retention.ms", "message.max.bytes", "num.partitions", "min.insync.replicas")
                .stream().filter(name -> all.get(name) == null).toList();
        });
        page("space of a broker", () -> admin().describeLogDirs(List.of(1)).allDescriptions().get().get(1).values().stream().allMatch(one -> one.error() == null));
        page("access rules", () -> admin().describeAcls(AclBindingFilter.ANY).values().get());
        page("users", () -> admin().describeUserScramCredentials().all().get());
        page("quotas", () -> admin().describeClientQuotas(ClientQuotaFilter.all()).entities().get().size() >= 0);
    }

    /** Waits until the change has reached the brokers. */
    static void awaitPartitions(int count) throws Exception {
        for (int i = 0; i < 100; i++) {
            var topic = admin().describeTopics(List.of(Answers.name("shown"))).topicNameValues().get(Answers.name("shown"));
            if (Answers.code(topic).equals(0) && topic.get().partitions().size() == count) return;
            Thread.sleep(50);
        }
    }

    static void topics() throws Exception {
        var made = new NewTopic(Answers.name("shown"), Optional.of(2), Optional.empty())
            .configs(Map.of("cleanup.policy", "delete", "retention.ms", "604800000", "compression.type", "producer", "min.cleanable.dirty.ratio", "0.5",
                "message.timestamp.type", "CreateTime", "segment.ms", "604800000", "flush.messages", "1000000"));
        page("make a topic", () -> admin().createTopics(List.of(made)).all().get());
        awaitPartitions(2);
        page("list topics", () -> admin().listTopics(new ListTopicsOptions().listInternal(true)).listings().get().stream()
            .filter(one -> one.name().equals(Answers.name("shown"))).map(TopicListing::isInternal).toList());
        page("a topic", () -> {
            var one = admin().describeTopics(List.of(Answers.name("shown")), new DescribeTopicsOptions().includeAuthorizedOperations(true)).allTopicNames().get().get(Answers.name("shown"));
            return one.partitions().size() + " " + one.isInternal() + " " + new TreeSet<>(one.authorizedOperations());
        });
        page("settings of a topic", () -> settings(topic("shown")).entries().stream().filter(one -> !one.isDefault() && one.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG)
            .map(one -> one.name() + "=" + one.value() + " " + one.type()).sorted().toList());
        page("names of all settings", () -> settings(topic("shown")).entries().stream().map(ConfigEntry::name).sorted().toList());
        page("settings with a documentation", () -> settings(topic("shown")).entries().stream().allMatch(one -> one.documentation() != null));
        page("change a setting", () -> admin().incrementalAlterConfigs(Map.of(topic("shown"),
            List.of(new AlterConfigOp(new ConfigEntry("retention.bytes", "1000000"), AlterConfigOp.OpType.SET)))).all().get());
        page("more partitions", () -> admin().createPartitions(Map.of(Answers.name("shown"), NewPartitions.increaseTo(3))).all().get());
        awaitPartitions(3);
        Answers.send("shown", 0, "key", 5, 10);
        var place = new TopicPartition(Answers.name("shown"), 0);
        page("number of messages", () -> {
            var ends = admin().listOffsets(Map.of(place, OffsetSpec.latest())).partitionResult(place).get().offset();
            return ends - admin().listOffsets(Map.of(place, OffsetSpec.earliest())).partitionResult(place).get().offset();
        });
        page("size of a topic", () -> admin().describeLogDirs(List.of(1, 2, 3).subList(0, admin().describeCluster().nodes().get().size())).allDescriptions().get().values().stream()
            .flatMap(one -> one.values().stream()).map(one -> one.replicaInfos().get(place)).filter(Objects::nonNull).anyMatch(one -> one.size() > 0));
        page("who writes", () -> admin().describeProducers(List.of(place)).all().get().get(place).activeProducers().size());
        page("moves under way", () -> admin().listPartitionReassignments().reassignments().get());
        page("move a partition", () -> admin().alterPartitionReassignments(Map.of(place, Optional.of(new NewPartitionReassignment(List.of(1))))).all().get());
        page("empty a topic", () -> admin().deleteRecords(Map.of(place, RecordsToDelete.beforeOffset(-1))).all().get());
    }

    static void groups() {
        String group = Answers.name("readers");
        var place = new TopicPartition(Answers.name("shown"), 1);
        page("set a group's offsets", () -> admin().alterConsumerGroupOffsets(group, Map.of(place, new OffsetAndMetadata(0))).all().get());
        page("list groups", () -> admin().listGroups().all().get().stream().filter(one -> one.groupId().equals(group))
            .map(one -> one.type().map(Object::toString).orElse("?") + " " + one.groupState().map(Object::toString).orElse("?")).toList());
        page("a group", () -> {
            var one = admin().describeConsumerGroups(List.of(group), new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true)).all().get().get(group);
            return one.groupState() + " " + one.members().size() + " " + (one.coordinator() != null) + " " + new TreeSet<>(one.authorizedOperations());
        });
        page("offsets of groups", () -> admin().listConsumerGroupOffsets(Map.of(group, new ListConsumerGroupOffsetsSpec())).all().get().get(group).values().stream()
            .map(OffsetAndMetadata::offset).toList());
        page("delete a group's offsets", () -> admin().deleteConsumerGroupOffsets(group, Set.of(place)).all().get());
        page("delete a group", () -> admin().deleteConsumerGroups(List.of(group)).all().get());
    }

    public static void main(String[] args) throws Exception {
        Answers.servers = args[0];
        Answers.prefix = args[1];
        Answers.admin = Pipeline.admin();
        overview();
        topics();
        groups();
        page("delete a topic", () -> admin().deleteTopics(List.of(Answers.name("shown"))).all().get());
        System.exit(0);
    }
}
