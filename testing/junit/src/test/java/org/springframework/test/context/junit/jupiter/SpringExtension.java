package org.springframework.test.context.junit.jupiter;

import org.junit.jupiter.api.extension.Extension;

/** A stub of Spring's extension. */
public final class SpringExtension implements Extension {}
