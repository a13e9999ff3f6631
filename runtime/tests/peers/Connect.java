import java.net.URI;
import java.net.http.*;
import java.nio.file.*;
import java.util.*;
import java.util.stream.IntStream;
import org.apache.kafka.connect.cli.ConnectDistributed;

/**
 * A Kafka Connect worker copies a file to a topic and the topic to another file, exactly once and
 * across a restart. Usage: BOOTSTRAP PREFIX FOLDER PORT
 */
public class Connect {
    static final HttpClient http = HttpClient.newHttpClient();
    static String rest;

    static HttpResponse<String> ask(String method, String path, String body) throws Exception {
        var request = HttpRequest.newBuilder(URI.create(rest + path)).header("Content-Type", "application/json")
            .method(method, body == null ? HttpRequest.BodyPublishers.noBody() : HttpRequest.BodyPublishers.ofString(body));
        return http.send(request.build(), HttpResponse.BodyHandlers.ofString());
    }

    static void connector(String name, String settings) throws Exception {
        // A worker that has just started may still be joining its group.
        var answer = ask("PUT", "/connectors/" + name + "/config", "{" + settings + "}");
        for (int i = 0; i < 100 && answer.statusCode() >= 409; i++) {
            Thread.sleep(200);
            answer = ask("PUT", "/connectors/" + name + "/config", "{" + settings + "}");
        }
        Pipeline.check(answer.statusCode() < 300, answer.body());
    }

    static Map<String, String> worker(int port) {
        var settings = new HashMap<String, String>(Map.of("bootstrap.servers", Answers.servers, "group.id", Answers.name("connect"),
            "listeners", "http://127.0.0.1:" + port, "key.converter", "org.apache.kafka.connect.storage.StringConverter",
            "value.converter", "org.apache.kafka.connect.storage.StringConverter", "offset.flush.interval.ms", "500"));
        for (String topic : List.of("config", "offset", "status")) {
            settings.put(topic + ".storage.topic", Answers.name(topic));
            settings.put(topic + ".storage.replication.factor", "1");
        }
        // A source writes its records and its offsets in one transaction.
        settings.put("exactly.once.source.support", "enabled");
        settings.put("scheduled.rebalance.max.delay.ms", "0");
        settings.put("plugin.discovery", "service_load");
        return settings;
    }

    static void await(Path file, List<String> expected) throws Exception {
        for (int i = 0; i < 600 && !(Files.exists(file) && Files.readAllLines(file).size() >= expected.size()); i++) Thread.sleep(100);
        Pipeline.check(Files.exists(file) && Files.readAllLines(file).equals(expected), Files.exists(file) ? Files.readAllLines(file) : "nothing came");
    }

    static List<String> lines(int from, int to) { return IntStream.range(from, to).mapToObj(i -> "line " + i).toList(); }

    public static void main(String[] args) throws Exception {
        Answers.servers = args[0];
        Answers.prefix = args[1];
        int port = Integer.parseInt(args[3]);
        rest = "http://127.0.0.1:" + port;
        Path from = Path.of(args[2], "from"), to = Path.of(args[2], "to");
        Files.write(from, lines(0, 500));
        var worker = new ConnectDistributed().startConnect(worker(port));
        connector("source", "\"connector.class\":\"FileStreamSource\",\"tasks.max\":\"1\",\"topic\":\"" + Answers.name("lines") + "\",\"file\":\"" + from + "\"");
        connector("sink", "\"connector.class\":\"FileStreamSink\",\"tasks.max\":\"1\",\"topics\":\"" + Answers.name("lines") + "\",\"file\":\"" + to + "\"");
        await(to, lines(0, 500));
        worker.stop();
        worker.awaitStop();
        Files.write(from, lines(500, 1_000), StandardOpenOption.APPEND);
        worker = new ConnectDistributed().startConnect(worker(port));
        await(to, lines(0, 1_000));
        for (String name : List.of("source", "sink")) {
            String state = ask("GET", "/connectors/" + name + "/status", null).body();
            Pipeline.check(state.contains("RUNNING") && !state.contains("FAILED"), state);
        }
        Runtime.getRuntime().halt(0);
    }
}
