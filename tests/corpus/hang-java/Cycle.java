public class Cycle {
    static void take(Object first, Object second) {
        synchronized (first) {
            java.util.concurrent.locks.LockSupport.parkNanos(1_000_000_000L);
            synchronized (second) {}
        }
    }

    public static void main(String[] unused) {
        Object stock = new Object(), ledger = new Object();
        if (System.getenv("BUGS").contains("lock-order")) {
            new Thread(() -> take(ledger, stock)).start();
        } else {
            new Thread(() -> take(stock, ledger)).start();
        }
        take(stock, ledger);
    }
}
