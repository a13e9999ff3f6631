import java.io.*;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs Kafka's command-line tools one at a time, and prints their exit codes and output. */
public class Tools {
    static final PrintStream out = System.out;

    /**
     * Thrown when a tool exits. Some tools catch it and exit again, so only the first exit counts.
     */
    static class Ended extends Error {
        Ended() { super("", null, false, false); }
    }

    static Integer status;

    static void end(int with, String message) {
        if (status == null) status = with;
        throw new Ended();
    }

    interface Main { void main(String... args) throws Exception; }

    static void run(String what, Main tool, String... args) {
        out.println(what + ": " + said(tool, args));
    }

    /**
     * Reruns a tool until its output contains `part`, because changes take a moment to reach the
     * brokers.
     */
    static String once(String part, Main tool, String... args) throws Exception {
        String said = said(tool, args);
        for (int i = 0; i < 20 && !said.contains(part); i++) {
            Thread.sleep(100);
            said = said(tool, args);
        }
        return said;
    }

    static void shows(String what, String part, Main tool, String... args) throws Exception {
        out.println(what + ": " + once(part, tool, args));
    }

    /**
     * For output that differs between clusters: prints the exit code and whether the output
     * contains `part`.
     */
    static void holds(String what, String part, Main tool, String... args) throws Exception {
        String said = once(part, tool, args);
        out.println(what + ": " + said.split(" ")[0] + (said.contains(part) ? " with " : " without ") + part);
    }

    /**
     * Returns the exit code and the output on one line. The lines are sorted, because some tools
     * print in hash order.
     */
    static String said(Main tool, String... args) {
        var said = new ByteArrayOutputStream();
        var stream = new PrintStream(said, true);
        System.setOut(stream);
        System.setErr(stream);
        status = null;
        try {
            tool.main(Arrays.stream(args).map(arg -> arg.replace("@", Answers.prefix)).toArray(String[]::new));
        } catch (Ended ended) {
            // The exit code has already been recorded.
        } catch (Throwable error) {
            stream.println("thrown " + error);
        }
        System.setOut(out);
        System.setErr(out);
        String text = said.toString(StandardCharsets.UTF_8).lines().map(Tools::same).filter(line -> !line.isBlank() && !line.startsWith("at ") && !line.startsWith("Tools$Ended")).sorted()
            .collect(Collectors.joining(" | "));
        return ((status == null ? 0 : status) + " " + text).strip();
    }

    /** Removes cluster-specific values and exception messages from a line. */
    static String same(String line) {
        return line.replace(Answers.prefix, "").replace(Answers.servers, "HERE").replaceAll("TopicId: \\S+", "TopicId: ID")
            .replaceAll("\\b1\\d{12}\\b", "TIME").replaceAll("(Exception): .*", "$1")
            .replaceAll("(\"log_dirs\":\\[\")[^\"]*", "$1").replaceAll("\\s+", " ").strip();
    }

    static void with(String input, Step step) throws Exception {
        var before = System.in;
        System.setIn(new ByteArrayInputStream(input.getBytes(StandardCharsets.UTF_8)));
        step.run();
        System.setIn(before);
    }

    interface Step { void run() throws Exception; }

    static String[] at(String... more) {
        var all = new ArrayList<>(List.of("--bootstrap-server", Answers.servers));
        all.addAll(List.of(more));
        return all.toArray(new String[0]);
    }

    static void topics() throws Exception {
        Main topics = org.apache.kafka.tools.TopicCommand::main;
        run("create a topic", topics, at("--create", "--topic", "@orders", "--partitions", "2", "--config", "retention.ms=3600000", "--config", "compression.type=lz4"));
        run("create it again", topics, at("--create", "--topic", "@orders"));
        shows("describe it", "PartitionCount: 2", topics, at("--describe", "--topic", "@orders"));
        run("grow it", topics, at("--alter", "--topic", "@orders", "--partitions", "3"));
        holds("whether it has grown", "PartitionCount: 3", topics, at("--describe", "--topic", "@orders"));
        run("describe what is not there", topics, at("--describe", "--topic", "@nowhere"));
        run("what is under-replicated", topics, at("--describe", "--under-replicated-partitions", "--topic", "@orders"));
        run("list topics", topics, at("--list", "--exclude-internal", "--topic", "@.*"));
        Main configs = org.apache.kafka.tools.ConfigCommand::main;
        run("set a topic's setting", configs, at("--alter", "--entity-type", "topics", "--entity-name", "@orders", "--add-config", "max.message.bytes=2000000,cleanup.policy=[compact,delete]"));
        run("set what is unknown", configs, at("--alter", "--entity-type", "topics", "--entity-name", "@orders", "--add-config", "retention.years=1"));
        shows("describe its settings", "max.message.bytes=2000000", configs, at("--describe", "--entity-type", "topics", "--entity-name", "@orders"));
        run("take a setting back", configs, at("--alter", "--entity-type", "topics", "--entity-name", "@orders", "--delete-config", "cleanup.policy"));
        run("set a broker's setting", configs, at("--alter", "--entity-type", "brokers", "--entity-default", "--add-config", "message.max.bytes=3000000"));
        holds("describe settings of brokers", "message.max.bytes=3000000", configs, at("--describe", "--entity-type", "brokers", "--entity-default"));
        run("take it back", configs, at("--alter", "--entity-type", "brokers", "--entity-default", "--delete-config", "message.max.bytes"));
        run("set a quota", configs, at("--alter", "--entity-type", "clients", "--entity-name", "@app", "--add-config", "producer_byte_rate=1000000"));
        shows("describe the quota", "producer_byte_rate", configs, at("--describe", "--entity-type", "clients", "--entity-name", "@app"));
        run("set a group's setting", configs, at("--alter", "--entity-type", "groups", "--entity-name", "@app", "--add-config", "consumer.session.timeout.ms=50000"));
        shows("describe the group's settings", "consumer.session.timeout.ms=50000", configs, at("--describe", "--entity-type", "groups", "--entity-name", "@app"));
    }

    static void records() throws Exception {
        with("k1:one\nk2:two\nk3:three\n", () -> run("produce", org.apache.kafka.tools.ConsoleProducer::main,
            at("--topic", "@orders", "--reader-property", "parse.key=true", "--reader-property", "key.separator=:", "--compression-codec", "zstd")));
        run("consume", org.apache.kafka.tools.consumer.ConsoleConsumer::main,
            at("--topic", "@orders", "--from-beginning", "--max-messages", "3", "--group", "@app", "--formatter-property", "print.key=true", "--timeout-ms", "20000"));
        Main offsets = org.apache.kafka.tools.GetOffsetShell::main;
        for (String time : List.of("earliest", "latest", "max-timestamp"))
            run("offsets, " + time, offsets, at("--topic", "@orders", "--time", time));
        var file = Files.createTempFile("records", ".json");
        Files.writeString(file, "{\"partitions\":[{\"topic\":\"" + Answers.name("orders") + "\",\"partition\":0,\"offset\":-1}],\"version\":1}");
        run("delete records", org.apache.kafka.tools.DeleteRecordsCommand::main, at("--offset-json-file", file.toString()));
        Files.delete(file);
        holds("measure a producer", "1000 records sent", org.apache.kafka.tools.ProducerPerformance::main, "--topic", "@fast", "--num-records", "1000", "--record-size", "100", "--throughput", "-1", "--bootstrap-server", Answers.servers);
    }

    static void groups() throws Exception {
        Main groups = org.apache.kafka.tools.consumer.group.ConsumerGroupCommand::main;
        holds("list groups", "app Classic consumer", org.apache.kafka.tools.GroupsCommand::main, at("--list", "--consumer"));
        run("describe a group", groups, at("--describe", "--group", "@app"));
        run("a group's state", groups, at("--describe", "--group", "@app", "--state"));
        run("a group's members", groups, at("--describe", "--group", "@app", "--members", "--verbose"));
        run("reset offsets", groups, at("--reset-offsets", "--group", "@app", "--topic", "@orders", "--to-latest", "--execute"));
        run("delete offsets", groups, at("--delete-offsets", "--group", "@app", "--topic", "@orders:0"));
        run("delete a group", groups, at("--delete", "--group", "@app"));
        run("describe a group that is gone", groups, at("--describe", "--group", "@app"));
        run("list share groups", org.apache.kafka.tools.consumer.group.ShareGroupCommand::main, at("--list"));
    }

    static void cluster() throws Exception {
        run("list transactions", org.apache.kafka.tools.TransactionsCommand::main, at("list", "--transactional-id-pattern", "@.*"));
        holds("producers of a partition", "CurrentTransactionStartOffset", org.apache.kafka.tools.TransactionsCommand::main, at("describe-producers", "--topic", "@orders", "--partition", "0"));
        run("hanging transactions", org.apache.kafka.tools.TransactionsCommand::main, at("find-hanging", "--broker-id", "1"));
        holds("log directories", "\"partition\":\"orders-0\"", org.apache.kafka.tools.LogDirsCommand::main, at("--describe", "--topic-list", "@orders"));
        holds("versions of requests", "Produce(0)", org.apache.kafka.tools.BrokerApiVersionsCommand::main, at());
        holds("brokers", "unfenced broker", org.apache.kafka.tools.ClusterTool::main, "list-endpoints", "--bootstrap-server", Answers.servers);
        holds("quorum", "LeaderId", org.apache.kafka.tools.MetadataQuorumCommand::main, at("describe", "--status"));
        holds("quorum's replicas", "Leader", org.apache.kafka.tools.MetadataQuorumCommand::main, at("describe", "--replication"));
        holds("features", "transaction.version", org.apache.kafka.tools.FeatureCommand::main, at("describe"));
        run("access rules", org.apache.kafka.tools.AclCommand::main, at("--list"));
        run("client metrics", org.apache.kafka.tools.ClientMetricsCommand::main, at("--list"));
        run("elect leaders", org.apache.kafka.tools.LeaderElectionCommand::main, at("--election-type", "preferred", "--topic", "@orders", "--partition", "0"));
        var file = Files.createTempFile("plan", ".json");
        Files.writeString(file, "{\"version\":1,\"partitions\":[{\"topic\":\"" + Answers.name("orders") + "\",\"partition\":0,\"replicas\":[1]}]}");
        Main reassign = org.apache.kafka.tools.reassign.ReassignPartitionsCommand::main;
        run("move partitions", reassign, at("--reassignment-json-file", file.toString(), "--execute"));
        shows("whether they moved", "is completed", reassign, at("--reassignment-json-file", file.toString(), "--verify"));
        run("moves under way", reassign, at("--list"));
        Files.delete(file);
        run("reset an application", org.apache.kafka.tools.StreamsResetter::main, at("--application-id", "@words", "--input-topics", "@orders", "--force"));
        run("delete the topic", org.apache.kafka.tools.TopicCommand::main, at("--delete", "--topic", "@orders"));
    }

    public static void main(String[] args) throws Exception {
        Answers.servers = args[0];
        Answers.prefix = args[1];
        Exit.setExitProcedure(Tools::end);
        Exit.setHaltProcedure(Tools::end);
        topics();
        records();
        groups();
        cluster();
        System.exit(0);
    }
}
