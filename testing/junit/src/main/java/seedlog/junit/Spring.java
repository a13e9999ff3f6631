package seedlog.junit;

import static org.junit.platform.commons.support.AnnotationSupport.findRepeatableAnnotations;

import java.lang.reflect.Method;
import java.util.Arrays;
import org.junit.jupiter.api.extension.ExtendWith;

/** Calls Spring's test framework by reflection, so that this library does not depend on it. */
final class Spring {
    private static final String PACKAGE = "org.springframework.test.context.";
    private static final String EXTENSION = PACKAGE + "junit.jupiter.SpringExtension";

    private Spring() {}

    /**
     * Closes the cached application context of a test class, as {@code DirtiesContext} does.
     * Otherwise its clients would keep connecting to the ports of a deleted cluster, and Spring
     * would reuse it for a class that has another cluster.
     */
    static void closeContext(Class<?> testClass) {
        if (!runs(testClass)) {
            return;
        }
        try {
            ClassLoader loader = testClass.getClassLoader();
            Class<?> managerType = loader.loadClass(PACKAGE + "TestContextManager");
            Object manager = managerType.getConstructor(Class.class).newInstance(testClass);
            Method getter = managerType.getMethod("getTestContext");
            Method markDirty = Arrays.stream(getter.getReturnType().getMethods())
                    .filter(method -> method.getName().equals("markApplicationContextDirty"))
                    .findFirst()
                    .orElseThrow(() -> new NoSuchMethodException("markApplicationContextDirty"));
            // Without a hierarchy mode, parent contexts stay open.
            markDirty.invoke(getter.invoke(manager), new Object[] {null});
        } catch (ReflectiveOperationException error) {
            System.err.println("cannot close the Spring context of " + testClass.getName() + ": "
                    + error + "; add @DirtiesContext to the class");
        }
    }

    /** Returns whether Spring's extension runs the class or a class around it. */
    private static boolean runs(Class<?> type) {
        return type != null && (runs(type.getEnclosingClass())
                || findRepeatableAnnotations(type, ExtendWith.class).stream()
                        .flatMap(annotation -> Arrays.stream(annotation.value()))
                        .anyMatch(it -> it.getName().equals(EXTENSION)));
    }
}
