import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;

/**
 * Two transaction coordinators fail in turn, and the last replica of the transaction log is missing the commit decision.
 * Control: that replica keeps fetching, so it has the decision.
 */
class TornTransaction extends Cluster {
    static final String LOG = "__transaction_state";
    static final TopicPartition DEBITS = new TopicPartition("debits", 0), CREDITS = new TopicPartition("credits", 0);

    /** Writes one transaction, and commits it when a line arrives on stdin. */
    static void application() throws Exception {
        var producer = producer(at(4, 5), "transactional.id", "transfer", "transaction.timeout.ms", 15_000);
        producer.initTransactions();
        producer.beginTransaction();
        for (var partition : List.of(DEBITS, CREDITS)) producer.send(new ProducerRecord<>(partition.topic(), 0, null, "100")).get();
        System.out.println("written");
        input.readLine();
        producer.commitTransaction();
    }

    /** Returns the size in bytes of a broker's copy of the transaction log. */
    static long size(int broker) {
        var files = new File(broker + "/" + LOG + "-0").listFiles((folder, name) -> name.endsWith(".log"));
        return files == null ? 0 : Arrays.stream(files).mapToLong(File::length).sum();
    }

    static long end(Admin admin, TopicPartition partition, IsolationLevel isolation) throws Exception {
        var all = admin.listOffsets(Map.of(partition, OffsetSpec.latest()), new ListOffsetsOptions(isolation));
        return all.partitionResult(partition).get().offset();
    }

    public static void main(String[] args) throws Exception {
        port = Integer.parseInt(args[0]);
        if (args[1].equals("application")) {
            application();
            return;
        }
        boolean control = args[1].equals("control");
        var admin = Admin.create(settings(at(4, 5)));
        for (int i = 0; i < 300 && admin.describeCluster().nodes().get().size() < 5; i++) Thread.sleep(200);
        // Create the transaction log with Kafka's own settings, but with a fixed replica assignment.
        create(admin, LOG, List.of(1, 2, 3), Map.of("min.insync.replicas", "2", "cleanup.policy", "compact",
            "compression.type", "uncompressed", "unclean.leader.election.enable", "false"));
        create(admin, DEBITS.topic(), List.of(4), Map.of());
        create(admin, CREDITS.topic(), List.of(5), Map.of());
        String java = ProcessHandle.current().info().command().orElse("java");
        var application = new ProcessBuilder(java, "-Xmx100m", "-Dorg.apache.logging.log4j.level=OFF", "-cp",
            System.getProperty("java.class.path"), "TornTransaction", args[0], "application").redirectError(ProcessBuilder.Redirect.DISCARD).start();
        if (!"written".equals(application.inputReader().readLine())) undecided("the application could not write");
        say("the application has written a debit and a credit in one transaction");
        until("all replicas of its log are alike", () -> size(1) > 0 && size(1) == size(2) && size(2) == size(3));
        // Wait for one more fetch, so that every replica has the current high watermark.
        Thread.sleep(1_500);

        command("cut 5 broker-");
        say("other brokers do not reach broker 5, which has the credits");
        if (!control) {
            for (int leader : new int[] {1, 2}) command("cut " + leader + " broker-3-fetcher");
            say("broker 3 does not reach brokers 1 and 2; it is still in the ISR");
        }
        long before = size(1);
        application.outputWriter().append("commit\n").flush();
        until("the application asks for the commit, and brokers 1 and 2 have written that down", () -> size(1) > before && size(2) == size(1));
        Thread.sleep(500);
        application.destroyForcibly().waitFor();
        command("kill 1");
        say("the application and broker 1, the coordinator, are killed");
        await("a clean election", 4, LOG, view -> view.leader() == 2);
        until("the debits have a marker", () -> end(admin, DEBITS, IsolationLevel.READ_COMMITTED) >= 2);
        say("committed now: debits %s, credits %s", read(at(4, 5), DEBITS, "read_committed"), read(at(4, 5), CREDITS, "read_committed"));
        command("kill 2");
        say("broker 2, the next coordinator, is killed");
        await("a clean election", 4, LOG, view -> view.leader() == 3);
        command("free 5 broker-");
        if (!control) for (int leader : new int[] {1, 2}) command("free " + leader + " broker-3-fetcher");
        command("start 1");
        until("broker 1 is back, all of the network too, and the credits have a marker", () -> end(admin, CREDITS, IsolationLevel.READ_COMMITTED) >= 2);
        var debits = read(at(4, 5), DEBITS, "read_committed");
        var credits = read(at(4, 5), CREDITS, "read_committed");
        end(debits.size() != credits.size(), "one transaction wrote one debit and one credit; committed are debits %s, credits %s", debits, credits);
    }
}
