import java.util.concurrent.atomic.AtomicInteger;

/** Two threads want the last seat. */
public class Seats {
    static final AtomicInteger left = new AtomicInteger(1);

    public static void main(String[] arguments) throws Exception {
        Runnable book = arguments[0].equals("racy") ? Seats::racy : Seats::locked;
        Thread one = new Thread(book), two = new Thread(book);
        one.start();
        two.start();
        one.join();
        two.join();
        System.exit(left.get() == 0 ? 0 : 1);
    }

    static synchronized void locked() {
        racy();
    }

    static void racy() {
        if (left.get() > 0) left.decrementAndGet();
    }
}
