package protosim;

import java.io.StringReader;
import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.platform.commons.support.ReflectionSupport;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestDescriptor;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.ClassSource;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TagFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Reports the tests of the JUnit Platform, and runs those that a build tool has selected. */
public final class Platform implements TestExecutionListener, PostDiscoveryFilter {
    /** The first listener. A test may start another launcher, whose failures it expects. */
    private static final AtomicReference<Platform> OUTERMOST = new AtomicReference<>();

    /** What the engines will execute, by unique ID. A listener is only shown a copy. */
    private static final Map<String, TestDescriptor> DESCRIPTORS = new ConcurrentHashMap<>();

    private static final String WARMUP = "protosim.Warmup";

    private static final String[] PARALLEL = {
        "junit.jupiter.execution.parallel.enabled", "junit.vintage.execution.parallel.enabled"
    };

    private static final Parallelism PARALLELISM = new Parallelism();

    static {
        Reporter.hello("JUnit Platform", TestPlan.class.getPackage().getImplementationVersion());
        turnOffParallelism();
    }

    private TestPlan plan;
    private Progress<TestIdentifier> progress;

    public static void main(String[] arguments) throws Exception {
        // The selection adds the system properties of the build. Ours must not pass for those.
        Arrays.asList(PARALLEL).forEach(System::clearProperty);
        Selection selection = new Selection(arguments);
        turnOffParallelism();
        LauncherDiscoveryRequestBuilder request = LauncherDiscoveryRequestBuilder.request();
        for (Class<?> candidate : selection.classes()) {
            request.selectors(DiscoverySelectors.selectClass(candidate));
        }
        PostDiscoveryFilter methods = test -> {
            TestSource source = test.getSource().orElse(null);
            if (!(source instanceof MethodSource)) {
                return FilterResult.includedIf(true);
            }
            MethodSource method = (MethodSource) source;
            return FilterResult.includedIf(
                    selection.includes(method.getClassName(), method.getMethodName()));
        };
        // Before version 1.7, the launcher does not load filters as services.
        request.filters(methods, new Platform());
        if (selection.list("groups").length > 0) {
            request.filters(TagFilter.includeTags(selection.list("groups")));
        }
        if (selection.list("excludegroups").length > 0) {
            request.filters(TagFilter.excludeTags(selection.list("excludegroups")));
        }

        Properties parameters = new Properties();
        String text = selection.settings.getProperty("configurationParameters", "");
        parameters.load(new StringReader(text));
        PARALLELISM.override(parameters);
        for (String key : parameters.stringPropertyNames()) {
            request.configurationParameter(key, parameters.getProperty(key));
        }
        for (String key : PARALLEL) {
            request.configurationParameter(key, "false");
        }
        LauncherFactory.create().execute(request.build());
        // Tests may have left threads behind.
        System.exit(0);
    }

    /** The simulator runs one test at a time, but remembers what the user has configured. */
    private static void turnOffParallelism() {
        PARALLELISM.override(System.getProperties());
        for (String key : PARALLEL) {
            System.setProperty(key, "false");
        }
    }

    /** It is too early to ask the simulator: other filters may still exclude this test. */
    @Override
    public FilterResult apply(TestDescriptor test) {
        String id = test.getUniqueId().toString();
        DESCRIPTORS.put(id, test);
        // A scan of the class path may find our own tests.
        return FilterResult.includedIf(!id.contains(WARMUP));
    }

    @Override
    public void testPlanExecutionStarted(TestPlan plan) {
        if (!OUTERMOST.compareAndSet(null, this)) {
            return;
        }
        warmUp();
        this.plan = plan;
        progress = new Progress<>();
        for (TestIdentifier engine : plan.getRoots()) {
            plan.getChildren(engine).forEach(this::add);
        }
        if (PARALLELISM.overlapsClasses()) {
            Reporter.overlappingFiles();
        }
        for (TestIdentifier test : progress.select()) {
            remove(DESCRIPTORS.get(test.getUniqueId()));
        }
        if (progress.hasOrder()) {
            for (TestIdentifier engine : plan.getRoots()) {
                reorder(DESCRIPTORS.get(engine.getUniqueId()));
            }
        }
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        if (OUTERMOST.get() == this) {
            progress.begin(test);
        }
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        if (OUTERMOST.get() == this) {
            skipRemaining(test);
        }
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (OUTERMOST.get() != this) {
            return;
        }
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            fail(test, result.getThrowable().orElse(new AssertionError()));
        }
        boolean isAborted = result.getStatus() == TestExecutionResult.Status.ABORTED;
        progress.finish(test, isAborted ? "skipped" : "passed");
        skipRemaining(test);
    }

    private static void warmUp() {
        try {
            ((Runnable) Class.forName(WARMUP).getDeclaredConstructor().newInstance()).run();
        } catch (ReflectiveOperationException absent) {
            // The class is only compiled for Jupiter 5.8 or later.
        }
    }

    /** Adds the leaves. A method that will generate tests is still one, and counts as one test. */
    private void add(TestIdentifier test) {
        if (!plan.getChildren(test).isEmpty()) {
            plan.getChildren(test).forEach(this::add);
            return;
        }
        TestSource source = test.getSource().orElse(null);
        Class<?> owner = null;
        Method code = null;
        if (source instanceof MethodSource) {
            MethodSource method = (MethodSource) source;
            try {
                ClassLoader loader = Thread.currentThread().getContextClassLoader();
                owner = Class.forName(method.getClassName(), false, loader);
                code = ReflectionSupport.findMethod(
                        owner, method.getMethodName(), method.getMethodParameterTypes()).get();
            } catch (ClassNotFoundException | RuntimeException unknown) {
                // An engine may name a method that does not exist. Its test can still run.
            }
        }
        PARALLELISM.addTest(test.getUniqueId(), owner, code);
        progress.add(test, name(test), owner, isDisabled(owner) || isDisabled(code));
    }

    private static boolean isDisabled(AnnotatedElement element) {
        return element != null
                && isAnnotated(element, "org.junit.jupiter.api.Disabled", "org.junit.Ignore");
    }

    private static boolean isAnnotated(AnnotatedElement element, String... names) {
        for (Annotation annotation : element.getAnnotations()) {
            if (Arrays.asList(names).contains(annotation.annotationType().getName())) {
                return true;
            }
        }
        return false;
    }

    private void reorder(TestDescriptor container) {
        if (container == null || declaresOrder(container)) {
            return;
        }
        List<TestDescriptor> children = new ArrayList<>(container.getChildren());
        children.sort(Comparator.comparingInt(this::rank));
        for (TestDescriptor child : children) {
            container.removeChild(child);
            container.addChild(child);
            reorder(child);
        }
    }

    private int rank(TestDescriptor test) {
        int own = progress.rank(TestIdentifier.from(test));
        return test.getChildren().stream().mapToInt(this::rank).min().orElse(own);
    }

    private static boolean declaresOrder(TestDescriptor container) {
        TestSource source = container.getSource().orElse(null);
        return source instanceof ClassSource && isAnnotated(
                ((ClassSource) source).getJavaClass(),
                "org.junit.jupiter.api.TestMethodOrder",
                "org.junit.jupiter.api.TestClassOrder");
    }

    /** Removes a test, and the containers that this leaves empty. */
    private static void remove(TestDescriptor test) {
        if (test != null && !test.isRoot() && test.getChildren().isEmpty()) {
            TestDescriptor parent = test.getParent().get();
            test.removeFromHierarchy();
            remove(parent);
        }
    }

    private void skipRemaining(TestIdentifier test) {
        progress.finish(test, "skipped");
        for (TestIdentifier child : plan.getChildren(test)) {
            skipRemaining(child);
        }
    }

    /** The failure of a generated test belongs to its method. */
    private void fail(TestIdentifier test, Throwable error) {
        for (TestIdentifier node = test; node != null; node = plan.getParent(node).orElse(null)) {
            if (progress.fail(node, error)) {
                return;
            }
        }
        Reporter.containerFailed(name(test), error);
    }

    private static String name(TestIdentifier test) {
        String name = test.getLegacyReportingName().replaceFirst("\\(.*\\)$", "");
        TestSource source = test.getSource().orElse(null);
        if (source instanceof MethodSource) {
            return String.join("#", ((MethodSource) source).getClassName(), name);
        }
        return name;
    }
}
