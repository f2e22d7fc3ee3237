package protosim;

import java.io.StringReader;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TagFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Reports the tests of the JUnit Platform, and runs those that a build tool has selected. */
public final class Platform implements TestExecutionListener {
    /** The first listener. A test may start another launcher, whose failures it expects. */
    private static final AtomicReference<Platform> OUTERMOST = new AtomicReference<>();

    public static void main(String[] arguments) throws Exception {
        Selection selection = new Selection(arguments);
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
        request.filters(methods);
        if (selection.list("groups").length > 0) {
            request.filters(TagFilter.includeTags(selection.list("groups")));
        }
        if (selection.list("excludegroups").length > 0) {
            request.filters(TagFilter.excludeTags(selection.list("excludegroups")));
        }

        Properties parameters = new Properties();
        String text = selection.settings.getProperty("configurationParameters", "");
        parameters.load(new StringReader(text));
        for (String key : parameters.stringPropertyNames()) {
            request.configurationParameter(key, parameters.getProperty(key));
        }
        LauncherFactory.create().execute(request.build());
        // Tests may have left threads behind.
        System.exit(0);
    }

    @Override
    public void testPlanExecutionStarted(TestPlan plan) {
        if (OUTERMOST.compareAndSet(null, this)) {
            Reporter.pause();
        }
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        report("started", test);
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        report("skipped", test);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (result.getStatus() == TestExecutionResult.Status.SUCCESSFUL) {
            report("passed", test);
        } else if (result.getStatus() == TestExecutionResult.Status.ABORTED) {
            report("skipped", test);
        } else if (OUTERMOST.get() == this) {
            Reporter.fail(name(test), result.getThrowable().orElse(new AssertionError()));
        }
    }

    private void report(String event, TestIdentifier test) {
        if (OUTERMOST.get() == this && test.isTest()) {
            Reporter.send(event, name(test), "");
        }
    }

    private static String name(TestIdentifier test) {
        String name = test.getLegacyReportingName().replace("()", "");
        TestSource source = test.getSource().orElse(null);
        if (source instanceof MethodSource) {
            return String.join("#", ((MethodSource) source).getClassName(), name);
        }
        return name;
    }
}
