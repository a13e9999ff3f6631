package org.springframework.test.context;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** A stub of Spring's class that records the test classes whose context was closed. */
public final class TestContextManager {
    public static final Set<Class<?>> CLOSED = ConcurrentHashMap.newKeySet();

    public interface TestContext {
        void markApplicationContextDirty(Object hierarchyMode);
    }

    private final Class<?> testClass;

    public TestContextManager(Class<?> testClass) {
        this.testClass = testClass;
    }

    public TestContext getTestContext() {
        return hierarchyMode -> CLOSED.add(testClass);
    }
}
