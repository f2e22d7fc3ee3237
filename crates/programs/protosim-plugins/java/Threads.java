package protosim;

import java.lang.management.ManagementFactory;
import java.lang.management.ThreadInfo;

/** Watches the threads of the current test. */
final class Threads implements Thread.UncaughtExceptionHandler {
    private static final long BUSY = -1;

    private final Thread.UncaughtExceptionHandler previous =
            Thread.getDefaultUncaughtExceptionHandler();
    private final StringBuffer deaths = new StringBuffer();
    private long waitsBefore;
    private long firstId;

    Threads() {
        Thread.setDefaultUncaughtExceptionHandler(this);
    }

    void reset() {
        deaths.setLength(0);
        waitsBefore = countWaits();
        firstId = nextId();
    }

    /** The idle pool that an earlier test has left behind does not count. */
    boolean wereUsed() {
        return waitsBefore == BUSY || nextId() != firstId + 1 || countWaits() != waitsBefore;
    }

    /** The traces of the uncaught exceptions. */
    String deaths() {
        return deaths.toString();
    }

    @Override
    public void uncaughtException(Thread thread, Throwable error) {
        String heading = String.join("\"", "Exception in thread ", thread.getName(), " ");
        deaths.append(heading.concat(Reporter.trace(error)));
        if (previous != null) {
            previous.uncaughtException(thread, error);
        } else {
            System.err.print(heading);
            error.printStackTrace();
        }
    }

    /** IDs are consecutive, so a gap reveals even a thread that has ended. */
    private static long nextId() {
        return new Thread("protosim").getId();
    }

    /** The sum of {@link #waitsOf} over the application's other threads, unless one is `BUSY`. */
    private static long countWaits() {
        ThreadGroup system = Thread.currentThread().getThreadGroup();
        while (system.getParent() != null) {
            system = system.getParent();
        }
        Thread[] threads = new Thread[system.activeCount() + 1];
        int count = system.enumerate(threads);
        long total = 0;
        for (int index = 0; index < count; index++) {
            Thread thread = threads[index];
            boolean isInternal = thread.getThreadGroup() == system
                    || thread.getName().equals("Common-Cleaner")
                    || thread.getName().equals("junit-jupiter-timeout-watcher");
            if (!isInternal && thread != Thread.currentThread()) {
                long waits = waitsOf(thread);
                if (waits == BUSY) {
                    return BUSY;
                }
                total += waits;
            }
        }
        return total;
    }

    /** How often a thread has begun to wait, or `BUSY` if it may act without being woken. */
    private static long waitsOf(Thread thread) {
        // A thread that was just woken looks idle until it has run.
        Thread.yield();
        if (thread.getState() != Thread.State.WAITING) {
            return BUSY;
        }
        try {
            ThreadInfo info = ManagementFactory.getThreadMXBean().getThreadInfo(thread.getId());
            return info == null ? BUSY : info.getWaitedCount();
        } catch (NoClassDefFoundError withoutManagementModule) {
            return BUSY;
        }
    }
}
