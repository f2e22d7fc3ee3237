package protosim;

/** Watches the threads of the current test. */
final class Threads implements Thread.UncaughtExceptionHandler {
    private final Thread.UncaughtExceptionHandler previous =
            Thread.getDefaultUncaughtExceptionHandler();
    private final StringBuffer deaths = new StringBuffer();
    private boolean hadThreads;
    private long firstId;

    Threads() {
        Thread.setDefaultUncaughtExceptionHandler(this);
    }

    void reset() {
        deaths.setLength(0);
        hadThreads = hasApplicationThreads();
        firstId = nextId();
    }

    boolean wereUsed() {
        return hadThreads || nextId() != firstId + 1 || hasApplicationThreads();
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

    private static boolean hasApplicationThreads() {
        ThreadGroup system = Thread.currentThread().getThreadGroup();
        while (system.getParent() != null) {
            system = system.getParent();
        }
        Thread[] threads = new Thread[system.activeCount() + 1];
        int count = system.enumerate(threads);
        for (int index = 0; index < count; index++) {
            Thread thread = threads[index];
            boolean isInternal = thread.getThreadGroup() == system
                    || thread.getName().equals("Common-Cleaner")
                    || thread.getName().equals("junit-jupiter-timeout-watcher");
            if (!isInternal && thread != Thread.currentThread()) {
                return true;
            }
        }
        return false;
    }
}
