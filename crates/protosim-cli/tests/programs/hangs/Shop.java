import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;

/** Hangs in the way that its argument names. */
public class Shop {
    static final Object stock = new Object();
    static final ReentrantLock ledger = new ReentrantLock();

    static void refund() {
        ledger.lock();
        synchronized (stock) {}
    }

    static void audit() {
        ledger.lock();
        synchronized (stock) {}
    }

    static void browse() {
        synchronized (stock) {}
    }

    public static void main(String[] arguments) {
        synchronized (stock) {
            if (arguments[0].contains("browse")) new Thread(Shop::browse).start();
            new Thread(arguments[0].contains("refund") ? Shop::refund : Shop::audit).start();
            LockSupport.parkNanos(1_000_000_000L);
            ledger.lock();
        }
    }
}
