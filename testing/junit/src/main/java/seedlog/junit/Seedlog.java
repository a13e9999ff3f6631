package seedlog.junit;

import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives each test a simulated Kafka cluster, as a parameter of type {@link Cluster}.
 *
 * <p>A test and its {@code BeforeEach} and {@code AfterEach} methods share one cluster. The
 * annotation on the test describes it, or else the one on the class. A parameter with its own
 * annotation gets a separate cluster.
 *
 * <p>The tests of a class, including nested ones, share one cluster if a {@code BeforeAll} method
 * or the constructor has the parameter, or if the annotation is on a static field of type {@link
 * Cluster}. Its verdict is checked after the {@code AfterAll} methods and after the class's Spring
 * context is closed. A test or a nested class with its own annotation does not share it.
 *
 * <p>The extension runs the binary that {@code SEEDLOG_SIM} names, or else {@code sim} from the
 * PATH.
 */
@Target({ElementType.TYPE, ElementType.FIELD, ElementType.METHOD, ElementType.PARAMETER})
@Retention(RetentionPolicy.RUNTIME)
@Inherited
@ExtendWith(SeedlogExtension.class)
public @interface Seedlog {
    /** The topics to create, such as {@code orders}, or {@code orders:6} for six partitions. */
    String[] topics() default {};

    /** Scenario keys to override, such as {@code cluster.brokers=5} or {@code claims.lost=0}. */
    String[] set() default {};

    /** The text of a scenario file. The default has three brokers. */
    String scenario() default "";

    /** The seed of latencies and random faults. A negative number keeps the scenario's seed. */
    long seed() default -1;

    /** Commands to run before the first client connects. */
    String[] inject() default {};

    /** Whether the test or class fails if the final verdict is not "held". */
    boolean check() default true;
}
