import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;

/**
 * min.insync.replicas is raised, and the follower drops out of the ISR before the leader receives the change.
 * Control: the setting is not raised.
 */
class MinIsr extends Cluster {
    static final String TOPIC = "orders";
    static final TopicPartition PARTITION = new TopicPartition(TOPIC, 0);

    public static void main(String[] args) throws Exception {
        port = Integer.parseInt(args[0]);
        boolean control = args[1].equals("control");
        var admin = Admin.create(settings(at(2)));
        create(admin, TOPIC, List.of(1, 2), Map.of("min.insync.replicas", "1"));
        var producer = producer(at(1, 2), "acks", "all");
        send(producer, PARTITION, "A");

        say("the metadata log's answers to broker 1 are late from here on");
        command("hold 0 raft-client-1");
        Thread.sleep(500);
        if (!control) {
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, TOPIC);
            var raise = new AlterConfigOp(new ConfigEntry("min.insync.replicas", "2"), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(resource, List.of(raise))).all().get();
            say("min.insync.replicas=2 is set");
        }
        command("cut 1 broker-2-fetcher");
        say("broker 2 is cut off from its leader, broker 1");
        // A follower drops out of the ISR only if it is missing records.
        var first = CompletableFuture.supplyAsync(() -> {
            try {
                return send(producer, PARTITION, "B");
            } catch (Exception error) {
                throw new CompletionException(error);
            }
        });
        await("the ISR shrinks", 2, TOPIC, view -> view.isr().equals(List.of(1)));
        boolean acknowledged = first.get() & send(producer, PARTITION, "C");
        if (!acknowledged) end(false, "B and C are not both acknowledged, and so they may be lost");
        say("a consumer reads %s", read(at(1, 2), PARTITION, "read_uncommitted"));

        command("kill 1");
        say("broker 1 is killed");
        var after = await("the controller has noticed", 2, TOPIC, view -> view.leader() != 1);
        // Broker 1 restarts with its logs and metadata intact.
        command("free 0 raft-client-1");
        command("free 1 broker-2-fetcher");
        command("start 1");
        await("broker 1 is back", 2, TOPIC, view -> view.isr().size() == 2);
        send(producer, PARTITION, "D");
        var rest = read(at(1, 2), PARTITION, "read_uncommitted");
        boolean lost = !rest.containsAll(List.of("B", "C"));
        end(lost, "A, B, C and D were acknowledged with acks=all; the log holds %s; %s", rest,
            after.leader() == 2 ? "broker 2 was elected from the ELR" : "nobody was elected while broker 1 was away");
    }
}
