import java.util.concurrent.atomic.AtomicInteger;

public class Seats extends Thread {
    static final boolean IS_ATOMIC = !System.getenv("BUGS").contains("check-then-act");
    static final AtomicInteger left = new AtomicInteger(1);

    public void run() {
        if (IS_ATOMIC) left.compareAndSet(1, 0);
        else if (left.get() > 0) left.decrementAndGet();
    }

    public static void main(String[] unused) throws Exception {
        Thread one = new Seats(), two = new Seats();
        one.start();
        two.start();
        one.join();
        two.join();
        if (left.get() != 0) throw new AssertionError("a seat was sold twice");
    }
}
