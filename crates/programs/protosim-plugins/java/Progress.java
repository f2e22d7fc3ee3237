package protosim;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Turns the events of JUnit, which identifies a test by a `T`, into reports.
 *
 * <p>A listener cannot stop a test, so we ask which ones to skip before any has run. That also
 * saves the setup of their classes.
 */
final class Progress<T> {
    private enum State { DISABLED, WAITING, STARTED, RUNNING, DONE }

    private static final class Test {
        String name;
        String file;
        State state;
        Throwable failure;
        int rank = Integer.MAX_VALUE;
    }

    private final Map<T, Test> tests = new LinkedHashMap<>();
    private final Set<String> names = new HashSet<>();
    private final Threads threads = new Threads();
    private String order;

    /** Adds the next test in the order of execution, unless it is known. */
    synchronized void add(T id, String name, Class<?> owner, boolean isDisabled) {
        if (tests.containsKey(id)) {
            return;
        }
        Test test = new Test();
        test.name = name;
        for (int count = 2; !names.add(test.name); count++) {
            test.name = name + "~" + count;
        }
        test.file = Reporter.file(owner);
        test.state = isDisabled ? State.DISABLED : State.WAITING;
        tests.put(id, test);
    }

    /** Asks the simulator which tests it wants, and returns the others. */
    synchronized List<T> select() {
        order = Reporter.collected();
        if (order == null) {
            return skipPrefix();
        }
        List<T> unlisted = new ArrayList<>();
        for (T id : tests.keySet()) {
            Test test = tests.get(id);
            int position = Reporter.find(order, test.name);
            if (position < 0) {
                test.state = State.DONE;
                unlisted.add(id);
            } else {
                test.rank = position;
            }
        }
        return unlisted;
    }

    synchronized boolean hasOrder() {
        return order != null;
    }

    /** Lower ones come first in that order. A container has no rank of its own. */
    synchronized int rank(T id) {
        return tests.containsKey(id) ? tests.get(id).rank : Integer.MAX_VALUE;
    }

    /** Finds the first test that the simulator wants, and returns those before it. */
    private List<T> skipPrefix() {
        List<T> prefix = new ArrayList<>();
        for (T id : tests.keySet()) {
            Test test = tests.get(id);
            if (test.state == State.DISABLED) {
                finish(id, "skipped");
            } else if (start(test)) {
                break;
            }
            prefix.add(id);
        }
        return prefix;
    }

    synchronized void begin(T id) {
        Test test = tests.get(id);
        if (test != null && start(test)) {
            test.state = State.RUNNING;
            threads.reset();
            Reporter.ready(test.name);
        }
    }

    /** Keeps the first failure of a test until it finishes. Returns false for a container. */
    synchronized boolean fail(T id, Throwable error) {
        Test test = tests.get(id);
        if (test != null && test.failure == null) {
            test.failure = error;
        }
        return test != null;
    }

    /** Reports `event` for a test that has no result yet, or else its failure if it has one. */
    synchronized void finish(T id, String event) {
        Test test = tests.get(id);
        if (test == null) {
            return;
        }
        // `skipPrefix` cannot foresee that a condition disables a test, or that its class fails.
        // Such a test is always started, so that every process asks about the same tests.
        start(test);
        if (test.state == State.DONE) {
            return;
        }
        boolean usesThreads = test.state == State.RUNNING && threads.wereUsed();
        test.state = State.DONE;
        if (test.failure == null) {
            Reporter.result(event, test.name, "", usesThreads);
        } else {
            String text = Reporter.trace(test.failure).concat(threads.deaths());
            Reporter.result("failed", test.name, text, usesThreads);
        }
    }

    /** Whether the test should run now. The simulator is asked only once. */
    private static boolean start(Test test) {
        if (test.state == State.WAITING) {
            test.state = Reporter.started(test.name, test.file) ? State.STARTED : State.DONE;
        }
        return test.state == State.STARTED;
    }
}
