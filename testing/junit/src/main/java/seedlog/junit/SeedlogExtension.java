package seedlog.junit;

import static org.junit.platform.commons.support.AnnotationSupport.findAnnotatedFields;
import static org.junit.platform.commons.support.AnnotationSupport.findAnnotation;
import static org.junit.platform.commons.support.AnnotationSupport.isAnnotated;

import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/** Creates, deletes and checks the clusters of tests and classes. {@link Seedlog} registers it. */
@Seedlog // Supplies the default options.
final class SeedlogExtension implements ParameterResolver, InvocationInterceptor,
        BeforeAllCallback, AfterEachCallback, AfterAllCallback {
    private static final Namespace NAMESPACE = Namespace.create(SeedlogExtension.class);

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Cluster.class;
    }

    @Override
    public Cluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
        var own = parameter.findAnnotation(Seedlog.class);
        if (own.isPresent()) {
            return clusters(context).getOrCreate(parameter.getParameter(), own.get());
        }
        return existing(context).orElseGet(() -> {
            if (isAnnotated(parameter.getDeclaringExecutable(), AfterAll.class)) {
                throw new ParameterResolutionException("each test had its own Cluster; to share "
                        + "one, also add the parameter to a BeforeAll method");
            }
            return clusters(context).getOrCreate(Clusters.SHARED, options(context));
        });
    }

    /** With the lifecycle PER_CLASS, Spring creates its context before {@link #beforeAll}. */
    @Override
    public <T> T interceptTestClassConstructor(Invocation<T> invocation,
            ReflectiveInvocationContext<Constructor<T>> constructor, ExtensionContext context)
            throws Throwable {
        if (context.getTestMethod().isEmpty()) {
            setField(context);
        }
        return invocation.proceed();
    }

    @Override
    public void beforeAll(ExtensionContext context) throws IllegalAccessException {
        setField(context);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        boolean failed = context.getExecutionException().isPresent();
        if (failed) {
            context.getParent().ifPresent(SeedlogExtension::printReports);
        }
        clusters(context).finish(failed);
    }

    @Override
    public void afterAll(ExtensionContext context) {
        // A nested class can have a Spring context of its own that uses an outer class's cluster.
        for (var at = context; at.getTestClass().isPresent(); at = at.getParent().orElseThrow()) {
            clusters(at).addUser(context.getRequiredTestClass());
        }
        clusters(context).finish(context.getExecutionException().isPresent());
    }

    /** Stores the cluster of the class in its annotated field, if it has one. */
    private static void setField(ExtensionContext context) throws IllegalAccessException {
        Class<?> type = context.getRequiredTestClass();
        List<Field> fields = findAnnotatedFields(type, Seedlog.class);
        if (fields.isEmpty()) {
            return;
        }
        Field field = fields.get(0);
        if (fields.size() > 1 || isAnnotated(type, Seedlog.class)) {
            throw new ExtensionConfigurationException("more than one @Seedlog describes the "
                    + "cluster of " + type.getName() + "; annotate either the class or one field");
        }
        int modifiers = field.getModifiers();
        if (field.getType() != Cluster.class
                || !Modifier.isStatic(modifiers) || Modifier.isFinal(modifiers)) {
            throw new ExtensionConfigurationException("cannot set the field " + field.getName()
                    + "; declare it as @Seedlog static Cluster " + field.getName());
        }
        // A nested class that inherits the field of an outer class must not replace its value.
        var outer = context.getParent().flatMap(ExtensionContext::getTestClass);
        if (outer.isPresent() && field.getDeclaringClass().isAssignableFrom(outer.get())) {
            return;
        }
        Seedlog options = findAnnotation(field, Seedlog.class).orElseThrow();
        field.setAccessible(true);
        field.set(null, clusters(context).getOrCreate(Clusters.SHARED, options));
    }

    /** Returns the nearest shared cluster, unless a nearer annotation describes another one. */
    private static Optional<Cluster> existing(ExtensionContext context) {
        return find(context).flatMap(Clusters::shared).or(() ->
                isAnnotated(context.getElement(), Seedlog.class)
                        ? Optional.empty()
                        : context.getParent().flatMap(SeedlogExtension::existing));
    }

    /** Prints the reports of the clusters of the classes around a test. */
    private static void printReports(ExtensionContext context) {
        if (context.getTestMethod().isEmpty()) {
            find(context).ifPresent(Clusters::printReports);
        }
        context.getParent().ifPresent(SeedlogExtension::printReports);
    }

    private static Optional<Clusters> find(ExtensionContext context) {
        return Optional.ofNullable(context.getStore(NAMESPACE).get(key(context), Clusters.class));
    }

    private static Clusters clusters(ExtensionContext context) {
        return context.getStore(NAMESPACE)
                .computeIfAbsent(key(context), key -> new Clusters(), Clusters.class);
    }

    /** A store also returns the values of its parents, so each class needs its own key. */
    private static String key(ExtensionContext context) {
        return context.getTestMethod().isPresent() ? "test" : context.getUniqueId();
    }

    /** Returns the annotation on the test, or else on the nearest class around it. */
    private static Seedlog options(ExtensionContext context) {
        return findAnnotation(context.getElement(), Seedlog.class)
                .or(() -> context.getParent().map(SeedlogExtension::options))
                .orElseGet(() -> SeedlogExtension.class.getAnnotation(Seedlog.class));
    }
}
