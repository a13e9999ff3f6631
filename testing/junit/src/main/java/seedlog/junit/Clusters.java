package seedlog.junit;

import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Assertions;

/** The clusters that end with one test or one class. */
final class Clusters implements AutoCloseable {
    /** The key of the cluster for parameters without an annotation. Other keys are parameters. */
    static final Object SHARED = new Object();

    private final Map<Object, Cluster> all = new LinkedHashMap<>();
    private final Set<Class<?>> users = new LinkedHashSet<>();

    synchronized Cluster getOrCreate(Object key, Seedlog options) {
        return all.computeIfAbsent(key, unused -> new Cluster(options));
    }

    synchronized Optional<Cluster> shared() {
        return Optional.ofNullable(all.get(SHARED));
    }

    /** Records a test class whose Spring context must end before these clusters do. */
    synchronized void addUser(Class<?> testClass) {
        users.add(testClass);
    }

    synchronized void printReports() {
        all.values().forEach(cluster -> print(cluster.report()));
    }

    /** Deletes the clusters. Prints their reports after a failure, or else checks the verdicts. */
    synchronized void finish(boolean failed) {
        if (all.isEmpty()) {
            return;
        }
        users.forEach(Spring::closeContext);
        var failures = new StringBuilder();
        for (Cluster cluster : removeAll()) {
            Report report = cluster.delete();
            if (failed) {
                print(report);
            } else if (cluster.check && !report.verdict().equals("held")) {
                failures.append("the verdict is " + report.verdict() + ":\n" + report.text());
            }
        }
        if (!failures.isEmpty()) {
            Assertions.fail(failures.toString());
        }
    }

    /** Deletes the remaining clusters. JUnit skips its callbacks if a constructor fails. */
    @Override
    public synchronized void close() {
        removeAll().forEach(Cluster::delete);
    }

    private List<Cluster> removeAll() {
        var removed = List.copyOf(all.values());
        all.clear();
        return removed;
    }

    private static void print(Report report) {
        System.err.println("the report of the cluster:\n" + report.text());
    }
}
