package seedlog.junit;

import static org.junit.platform.commons.support.AnnotationSupport.findAnnotation;

import java.util.LinkedHashMap;
import java.util.Map;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;

/** Creates, deletes and checks the clusters of a test. {@link Seedlog} registers it. */
@Seedlog // Supplies the default options.
final class SeedlogExtension implements ParameterResolver, AfterEachCallback {
    /** The clusters of a test, by their annotated parameter. The shared one has the key null. */
    private static final class Clusters {
        final Map<Object, Cluster> all = new LinkedHashMap<>();
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Cluster.class;
    }

    @Override
    public Cluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
        if (context.getTestMethod().isEmpty()) {
            throw new ParameterResolutionException("a Cluster belongs to one test; move the "
                    + "parameter to a test, or to a BeforeEach or AfterEach method");
        }
        var own = parameter.findAnnotation(Seedlog.class);
        return clusters(context).computeIfAbsent(
                own.isPresent() ? parameter.getParameter() : null,
                key -> new Cluster(own.orElseGet(() -> options(context))));
    }

    @Override
    public void afterEach(ExtensionContext context) {
        var failures = new StringBuilder();
        for (Cluster cluster : clusters(context).values()) {
            Report report = cluster.delete();
            if (context.getExecutionException().isPresent()) {
                System.err.println("the report of the cluster:\n" + report.text());
            } else if (cluster.check && !report.verdict().equals("held")) {
                failures.append("the verdict is " + report.verdict() + ":\n" + report.text());
            }
        }
        if (!failures.isEmpty()) {
            Assertions.fail(failures.toString());
        }
    }

    private static Map<Object, Cluster> clusters(ExtensionContext context) {
        var store = context.getStore(Namespace.create(SeedlogExtension.class));
        return store.getOrComputeIfAbsent("clusters", key -> new Clusters(), Clusters.class).all;
    }

    /** Returns the annotation on the test, or else on the nearest class around it. */
    private static Seedlog options(ExtensionContext context) {
        return findAnnotation(context.getElement(), Seedlog.class)
                .or(() -> context.getParent().map(SeedlogExtension::options))
                .orElseGet(() -> SeedlogExtension.class.getAnnotation(Seedlog.class));
    }
}
