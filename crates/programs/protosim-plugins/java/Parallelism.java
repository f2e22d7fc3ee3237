package protosim;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedElement;
import java.util.HashSet;
import java.util.Properties;
import java.util.Set;

/**
 * Tells whether the user's own command would run Jupiter's test classes at the same time.
 *
 * <p>In doubt, it would not. A clash of two tests that never overlap would be a false alarm.
 */
final class Parallelism {
    private static final String PREFIX = "junit.jupiter.execution.parallel.";

    /** The package of `Execution`, `Isolated` and `ResourceLock`, which keep some tests apart. */
    private static final String RESTRICTIONS = "org.junit.jupiter.api.parallel.";

    private final Properties settings = new Properties();
    private final Set<AnnotatedElement> searched = new HashSet<>();
    private boolean isRestricted;

    /** Reads the settings on the class path. */
    Parallelism() {
        ClassLoader loader = Thread.currentThread().getContextClassLoader();
        try (InputStream file = loader.getResourceAsStream("junit-platform.properties")) {
            if (file != null) {
                settings.load(file);
            }
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Adds settings that take precedence over the earlier ones. */
    void override(Properties others) {
        settings.putAll(others);
    }

    /** Notes a test. Its class and method are null if they are unknown. */
    void addTest(String id, Class<?> owner, AnnotatedElement method) {
        // Whether nested classes overlap depends on the life cycle and the order of their outer one.
        boolean isPlain = id.startsWith("[engine:junit-jupiter]")
                && method != null
                && owner.getEnclosingClass() == null;
        if (isPlain) {
            findRestrictions(method);
            findRestrictions(owner);
        } else {
            isRestricted = true;
        }
    }

    boolean overlapsClasses() {
        String methods = setting("mode.default", "same_thread");
        boolean mayHaveOneThread = setting("config.strategy", "").equalsIgnoreCase("custom")
                || setting("config.fixed.parallelism", "").equals("1")
                || setting("config.dynamic.factor", "1").matches("0?\\.\\d*");
        return setting("enabled", "false").equalsIgnoreCase("true")
                && setting("mode.classes.default", methods).equalsIgnoreCase("concurrent")
                && !mayHaveOneThread
                && !isRestricted;
    }

    private String setting(String key, String fallback) {
        return settings.getProperty(PREFIX + key, fallback).trim();
    }

    /** As Jupiter does, this also searches annotations of annotations, superclasses and interfaces. */
    private void findRestrictions(AnnotatedElement element) {
        if (element == null || !searched.add(element)) {
            return;
        }
        for (Annotation annotation : element.getDeclaredAnnotations()) {
            isRestricted |= annotation.annotationType().getName().startsWith(RESTRICTIONS);
            findRestrictions(annotation.annotationType());
        }
        if (element instanceof Class) {
            Class<?> type = (Class<?>) element;
            findRestrictions(type.getSuperclass());
            for (Class<?> implemented : type.getInterfaces()) {
                findRestrictions(implemented);
            }
        }
    }
}
