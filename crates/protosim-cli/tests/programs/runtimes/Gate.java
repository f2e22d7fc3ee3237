/** A worker spins until the gate opens. It fails before its loop is hot enough to be compiled. */
public class Gate {
    static volatile boolean isOpen;
    static int work;

    public static void main(String[] arguments) throws Exception {
        Thread worker = new Thread(Gate::spin);
        worker.start();
        // Each access is a point at which this thread may be held.
        work = work + work + work + work + work + work + work + work + work + work + work + work;
        isOpen = true;
        worker.join();
    }

    static void spin() {
        for (int round = 0; !isOpen; round++) {
            if (round == 5_000) Runtime.getRuntime().halt(1);
        }
    }
}
