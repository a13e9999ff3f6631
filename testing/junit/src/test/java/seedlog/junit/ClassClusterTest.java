package seedlog.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;
import static org.springframework.test.context.TestContextManager.CLOSED;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.TestInstance.Lifecycle;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** Tests the cluster of a whole class. Only {@link #failures} runs the static classes. */
class ClassClusterTest {
    private static final String UNFIRED = "on Produce name=unused close";

    @Seedlog(topics = "orders")
    @ExtendWith(SpringExtension.class)
    static class Shared {
        static Cluster kept;

        @BeforeAll
        static void keep(Cluster cluster) {
            kept = cluster;
        }

        @RepeatedTest(2)
        void shares(Cluster cluster) {
            assertSame(kept, cluster);
            assertTrue(cluster.state().topics().containsKey("orders"));
        }

        @Test
        @Seedlog
        void hasItsOwn(Cluster cluster) {
            assertNotSame(kept, cluster);
        }

        @Nested
        class Inner {
            @BeforeAll
            static void before(Cluster cluster) {
                assertSame(kept, cluster);
            }

            @Test
            void shares(Cluster cluster) {
                assertSame(kept, cluster);
            }
        }

        @Nested
        @Seedlog
        class Annotated {
            @Test
            void hasItsOwn(Cluster cluster) {
                assertNotSame(kept, cluster);
            }
        }

        @AfterAll
        static void stillRuns(Cluster cluster) {
            assertSame(kept, cluster);
            assertEquals("held", cluster.report().verdict());
            assertFalse(CLOSED.contains(Shared.class) || CLOSED.contains(Inner.class));
        }
    }

    @Test
    void aBeforeAllParameterSharesOneClusterThatEndsWithTheSpringContexts() {
        assertEquals(List.of(), failures(Shared.class, 5));
        assertThrows(SeedlogException.class, Shared.kept::state);
        assertTrue(CLOSED.containsAll(List.of(Shared.class, Shared.Inner.class)));
    }

    @Seedlog
    @ExtendWith(SpringExtension.class)
    @TestInstance(Lifecycle.PER_CLASS)
    static class Separate {
        private final Set<Cluster> seen = new HashSet<>();

        @RepeatedTest(2)
        void hasItsOwn(Cluster cluster) {
            assertTrue(seen.add(cluster));
        }
    }

    @Test
    void anAnnotatedClassAloneSharesNothing() {
        assertEquals(List.of(), failures(Separate.class, 2));
        assertFalse(CLOSED.contains(Separate.class));
    }

    abstract static class Base {
        @Seedlog(topics = "orders")
        static Cluster field;
    }

    @TestInstance(Lifecycle.PER_CLASS)
    static class PerClass extends Base {
        private final Cluster early = field;

        @Test
        void shares(Cluster cluster) {
            assertNotNull(early);
            assertSame(early, cluster);
            assertTrue(cluster.state().topics().containsKey("orders"));
        }

        @Nested
        class Inner extends Base {
            @Test
            void shares(Cluster cluster) {
                assertSame(early, cluster);
                assertSame(early, field);
            }
        }
    }

    static class PerMethod extends Base {
        private final Cluster given;

        PerMethod(Cluster cluster) {
            given = cluster;
        }

        @RepeatedTest(2)
        void shares() {
            assertSame(field, given);
            given.wait("up(b1)");
        }
    }

    @Test
    void aFieldIsSetBeforeTheConstructorOfEachSubclass() {
        assertEquals(List.of(), failures(PerClass.class, 2));
        assertEquals(List.of(), failures(PerMethod.class, 2));
        assertFalse(CLOSED.contains(PerClass.class));
    }

    static class Unfired {
        @Seedlog(inject = UNFIRED)
        static Cluster cluster;

        @RepeatedTest(2)
        void passes() {}
    }

    @Test
    void theVerdictFailsTheClassOnce() {
        assertFailure("the verdict is undecided", Unfired.class, 2);
    }

    @Seedlog(inject = UNFIRED)
    @TestInstance(Lifecycle.PER_CLASS)
    static class FailingConstructor {
        static Cluster kept;

        FailingConstructor(Cluster cluster) {
            kept = cluster;
            throw new IllegalStateException("mine");
        }

        @Test
        void neverRuns() {}
    }

    @Test
    void aFailedConstructorKeepsItsErrorAndLeavesNoCluster() {
        assertFailure("mine", FailingConstructor.class, 0);
        assertThrows(SeedlogException.class, FailingConstructor.kept::state);
    }

    @Seedlog
    static class OnlyAfterAll {
        @Test
        void passes() {}

        @AfterAll
        static void after(Cluster cluster) {}
    }

    @Seedlog
    static class AnnotatedTwice extends Base {
        @Test
        void neverRuns() {}
    }

    static class InstanceField {
        @Seedlog
        Cluster cluster;

        @Test
        void neverRuns() {}
    }

    @Test
    void aWrongDeclarationNamesTheFix() {
        assertFailure("add the parameter to a BeforeAll method", OnlyAfterAll.class, 1);
        assertFailure("annotate either the class or one field", AnnotatedTwice.class, 0);
        assertFailure("@Seedlog static Cluster cluster", InstanceField.class, 0);
    }

    private static void assertFailure(String expected, Class<?> example, int passed) {
        List<String> failures = failures(example, passed);
        assertEquals(1, failures.size(), failures.toString());
        assertTrue(failures.get(0).contains(expected), failures.get(0));
    }

    /** Runs a class, checks how many of its tests passed, and returns the failures. */
    private static List<String> failures(Class<?> example, int passed) {
        var listener = new SummaryGeneratingListener();
        var request = LauncherDiscoveryRequestBuilder.request().selectors(selectClass(example));
        LauncherFactory.create().execute(request.build(), listener);
        var summary = listener.getSummary();
        var failures = summary.getFailures().stream().map(it -> "" + it.getException()).toList();
        assertEquals(passed, summary.getTestsSucceededCount(), failures.toString());
        return failures;
    }
}
