package seedlog.junit;

import java.time.Duration;
import java.util.Map;

/**
 * The cluster of one test or class. It is safe for concurrent use, and its methods throw {@link
 * SeedlogException}. {@code sim do --list} describes the commands and conditions.
 */
public final class Cluster {
    private final Server server = Server.shared();
    private final String path;
    private final String bootstrap;
    final boolean check;

    Cluster(Seedlog options) {
        var body = Server.JSON.createObjectNode().putPOJO("inject", options.inject());
        var topics = body.putObject("topics");
        for (String topic : options.topics()) {
            if (!topic.matches("[^:]+(:\\d{1,9})?")) {
                throw new SeedlogException("topic " + topic + ": write it like orders:6", null);
            }
            String[] parts = (topic + ":1").split(":");
            topics.put(parts[0], Integer.parseInt(parts[1]));
        }
        var set = body.putObject("set");
        for (String setting : options.set()) {
            String[] parts = setting.split("=", 2);
            if (parts.length < 2) {
                throw new SeedlogException("set " + setting + ": write it like KEY=VALUE", null);
            }
            set.put(parts[0], parts[1]);
        }
        if (!options.scenario().isEmpty()) {
            body.put("scenario", options.scenario());
        }
        if (options.seed() >= 0) {
            body.put("seed", options.seed());
        }
        var created = server.call("POST", "/clusters", body);
        path = "/clusters/" + created.get("id").asText();
        bootstrap = created.get("bootstrap").asText();
        check = options.check();
    }

    /** Returns the value for {@code bootstrap.servers}. */
    public String bootstrap() {
        return bootstrap;
    }

    /** Runs an action, or adds a named fault or a rule. Returns a description of the result. */
    public String inject(String command) {
        var response = server.call("POST", path + "/inject", Map.of("command", command));
        return response.get("result").asText();
    }

    /** Waits up to 30 seconds until a condition is true. */
    public void wait(String condition) {
        wait(condition, Duration.ofSeconds(30));
    }

    /** Waits until a condition is true, and throws if the timeout expires first. */
    public void wait(String condition, Duration timeout) {
        var body = Map.of("condition", condition, "timeout", timeout.toMillis() + "ms");
        server.call("POST", path + "/wait", body);
    }

    /** Returns the current state. */
    public State state() {
        return Server.JSON.convertValue(server.call("GET", path, null), State.class);
    }

    /** Returns the verdict on the cluster and its clients so far. */
    public Report report() {
        return Server.JSON.convertValue(server.call("GET", path + "/report", null), Report.class);
    }

    Report delete() {
        return Server.JSON.convertValue(server.call("DELETE", path, null), Report.class);
    }
}
