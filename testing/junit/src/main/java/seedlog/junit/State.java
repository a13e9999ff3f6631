package seedlog.junit;

import java.util.List;
import java.util.Map;

/** The current state of a cluster. A value that is not known is null. */
public record State(
        List<Broker> brokers, List<Controller> controllers, Map<String, List<Partition>> topics,
        Map<String, Group> groups, Map<String, Transaction> transactions, List<Client> clients,
        List<Report.Rule> rules) {
    /** A broker, which is "serving", "fenced", "paused" or "down". */
    public record Broker(String name, String address, String state) {}

    /** A controller, which is "active", "standby", "paused" or "down". */
    public record Controller(String name, String state) {}

    /** One partition of a topic. */
    public record Partition(
            int partition, String leader, int leaderEpoch, List<String> replicas, List<String> isr,
            Long startOffset, Long highWatermark) {}

    /** A consumer group, with its committed offsets by TOPIC-PARTITION. */
    public record Group(
            String coordinator, Integer generation, List<String> members,
            Map<String, Long> offsets) {}

    /** The state of a transactional ID. */
    public record Transaction(String state, int epoch, String coordinator) {}

    /** The traffic of one {@code client.id}. */
    public record Client(
            String id, String process, int connections, long acknowledged, long fetched) {}
}
