package protosim;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.Ignore;
import org.junit.Test;
import org.junit.experimental.categories.Category;
import org.junit.runner.Description;
import org.junit.runner.JUnitCore;
import org.junit.runner.Request;
import org.junit.runner.RunWith;
import org.junit.runner.Runner;
import org.junit.runner.manipulation.Filter;
import org.junit.runner.manipulation.NoTestsRemainException;
import org.junit.runner.manipulation.Sorter;
import org.junit.runner.notification.Failure;
import org.junit.runner.notification.RunListener;

/** Runs and reports the JUnit 4 tests that a build tool has selected. */
public final class JUnit4 extends RunListener {
    private final Progress<Description> progress = new Progress<>();
    private final Set<Description> skipped = ConcurrentHashMap.newKeySet();

    public static void main(String[] arguments) throws Exception {
        Reporter.hello("JUnit", junit.runner.Version.id());
        Selection selection = new Selection(arguments);
        List<Class<?>> classes = selection.classes();
        classes.removeIf(candidate -> !hasTests(candidate));
        Runner runner = Request.classes(classes.toArray(new Class<?>[0])).getRunner();
        JUnit4 listener = new JUnit4();
        try {
            Selected selected = new Selected(selection);
            selected.apply(runner);
            runner.getDescription().getChildren().forEach(listener::add);
            selected.unwanted.addAll(listener.progress.select());
            selected.apply(runner);
            if (listener.progress.hasOrder()) {
                new Sorter(Comparator.comparingInt(listener::rank)).apply(runner);
            }
        } catch (NoTestsRemainException none) {
            System.exit(0);
        }
        JUnitCore core = new JUnitCore();
        core.addListener(listener);
        core.run(runner);
        // Tests may have left threads behind.
        System.exit(0);
    }

    private static boolean hasTests(Class<?> candidate) {
        for (Method method : candidate.getMethods()) {
            if (method.isAnnotationPresent(Test.class) || method.getName().equals("suite")) {
                return true;
            }
        }
        return candidate.isAnnotationPresent(RunWith.class)
                || junit.framework.Test.class.isAssignableFrom(candidate);
    }

    private int rank(Description test) {
        return test.getChildren().stream().mapToInt(this::rank).min().orElse(progress.rank(test));
    }

    private void add(Description test) {
        if (test.isTest()) {
            boolean isIgnored = test.getAnnotation(Ignore.class) != null;
            Class<?> owner = test.getTestClass();
            isIgnored |= owner != null && owner.isAnnotationPresent(Ignore.class);
            progress.add(test, name(test), owner, isIgnored);
        }
        test.getChildren().forEach(this::add);
    }

    @Override
    public void testStarted(Description test) {
        // Some runners do not describe their tests in advance.
        add(test);
        progress.begin(test);
    }

    @Override
    public void testIgnored(Description test) {
        progress.finish(test, "skipped");
        test.getChildren().forEach(this::testIgnored);
    }

    @Override
    public void testAssumptionFailure(Failure failure) {
        skipped.add(failure.getDescription());
        failure.getDescription().getChildren().forEach(this::testIgnored);
    }

    @Override
    public void testFailure(Failure failure) {
        Description test = failure.getDescription();
        if (!progress.fail(test, failure.getException())) {
            Reporter.containerFailed(name(test), failure.getException());
            testIgnored(test);
        }
    }

    @Override
    public void testFinished(Description test) {
        progress.finish(test, skipped.contains(test) ? "skipped" : "passed");
    }

    private static String name(Description test) {
        String method = test.getMethodName();
        return method == null ? test.getClassName() : String.join("#", test.getClassName(), method);
    }

    /** Applies the method patterns and the categories of a selection. */
    private static final class Selected extends Filter {
        /** The tests that the simulator has skipped. */
        final Set<Description> unwanted = new HashSet<>();

        private final Selection selection;

        Selected(Selection selection) {
            this.selection = selection;
        }

        @Override
        public boolean shouldRun(Description test) {
            if (test.isSuite()) {
                return test.getChildren().stream().anyMatch(this::shouldRun);
            }
            if (unwanted.contains(test)) {
                return false;
            }
            return selection.includes(test.getClassName(), String.valueOf(test.getMethodName()))
                    && (selection.list("groups").length == 0 || isIn("groups", test))
                    && !isIn("excludegroups", test);
        }

        private boolean isIn(String key, Description test) {
            List<Category> annotations = new ArrayList<>();
            annotations.add(test.getAnnotation(Category.class));
            if (test.getTestClass() != null) {
                annotations.add(test.getTestClass().getAnnotation(Category.class));
            }
            annotations.removeIf(annotation -> annotation == null);
            for (Category annotation : annotations) {
                for (Class<?> category : annotation.value()) {
                    if (Arrays.asList(selection.list(key)).contains(category.getName())) {
                        return true;
                    }
                }
            }
            return false;
        }

        @Override
        public String describe() {
            return "the selected tests";
        }
    }
}
