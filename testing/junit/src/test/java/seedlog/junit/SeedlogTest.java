package seedlog.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectMethod;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

@Seedlog(topics = "audit:5")
class SeedlogTest {
    private static final String UNFIRED = "on Produce name=unused close";

    @Test
    @Seedlog(topics = "orders", set = "cluster.brokers=4", seed = 7)
    void injectWaitStateAndReport(Cluster cluster) {
        String leader = cluster.state().topics().get("orders").get(0).leader();
        cluster.inject("leader-election topic=orders partition=0");
        cluster.wait("leader(orders-0) != " + leader);
        cluster.wait("serving(b4)");
        Report report = cluster.report();
        assertEquals("held", report.verdict());
        assertEquals(1, report.rules().get(0).fired());
    }

    @Test
    void errorsHaveTheServersMessage(Cluster cluster) {
        assertError("explode", () -> cluster.inject("explode b1"));
        assertError("within 50ms", () -> cluster.wait("down(b1)", Duration.ofMillis(50)));
    }

    @Test
    void clustersAreIndependent(
            Cluster first,
            @Seedlog(scenario = "[cluster]\nbrokers = 4", inject = "crash b1") Cluster second) {
        second.wait("down(b1)");
        second.wait("up(b4)");
        first.wait("up(b1)");
    }

    @Nested
    class WithBeforeEach {
        private Cluster prepared;

        @BeforeEach
        void prepare(Cluster cluster) {
            prepared = cluster;
        }

        @Test
        void sharesTheClusterThatTheOuterClassDescribes(Cluster cluster) {
            assertSame(prepared, cluster);
            assertEquals(5, cluster.state().topics().get("audit").size());
        }
    }

    @Test
    void anUnusableBinaryNamesTheFix() {
        for (String binary : List.of("./no-such-sim", "false")) {
            assertError("SEEDLOG_SIM to seedlog's sim binary, or put sim on the PATH",
                    () -> Server.start(binary));
        }
    }

    @Test
    void aRuleThatNeverFiredFailsTheTest() {
        assertContains("unused", failures("unfired").get(0));
        assertError("there is no cluster", Examples.ended::state);
        assertEquals(List.of(), failures("unchecked"));
    }

    @Test
    void aFailedTestKeepsItsErrorAndPrintsTheReport() {
        var printed = new ByteArrayOutputStream();
        PrintStream original = System.err;
        System.setErr(new PrintStream(printed));
        try {
            assertEquals(List.of("mine"), failures("failing"));
        } finally {
            System.setErr(original);
        }
        assertContains("unused", printed.toString());
    }

    /** Tests that only {@link #failures} runs. */
    static class Examples {
        static Cluster ended;

        @Test
        void unfired(@Seedlog(inject = UNFIRED) Cluster cluster) {
            ended = cluster;
        }

        @Test
        void unchecked(@Seedlog(inject = UNFIRED, check = false) Cluster cluster) {}

        @Test
        void failing(@Seedlog(inject = UNFIRED) Cluster cluster) {
            fail("mine");
        }
    }

    /** Runs one of the examples, and returns the messages of its failures. */
    private static List<String> failures(String name) {
        var listener = new SummaryGeneratingListener();
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(selectMethod(Examples.class, name, Cluster.class));
        LauncherFactory.create().execute(request.build(), listener);
        var summary = listener.getSummary();
        assertEquals(1, summary.getTestsStartedCount());
        return summary.getFailures().stream().map(it -> it.getException().getMessage()).toList();
    }

    private static void assertError(String expected, Executable code) {
        assertContains(expected, assertThrows(SeedlogException.class, code).getMessage());
    }

    private static void assertContains(String expected, String text) {
        assertTrue(text.contains(expected), text);
    }
}
