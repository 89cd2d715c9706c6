import java.io.IOException;
import java.net.Socket;
import java.util.concurrent.atomic.AtomicInteger;

/** Two threads that never meet without delays. With "count" they can lose an update, and with "locks" they can deadlock. */
public final class Races {
    private static final AtomicInteger COUNT = new AtomicInteger();

    private synchronized void add(Races other) {
        if (other != null) {
            other.add(null);
            return;
        }
        int seen = COUNT.get();
        COUNT.set(seen + 1);
    }

    private static Thread repeat(Runnable work) {
        Thread thread = new Thread(() -> {
            for (int round = 0; round < 20; round++) {
                java.util.concurrent.locks.LockSupport.parkNanos(10_000_000);
                work.run();
            }
        });
        thread.start();
        return thread;
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        // The steps of a scenario count from the first request: ApiVersions 0.
        try (Socket broker = new Socket("127.0.0.1", 9092)) {
            broker.getOutputStream().write(new byte[] {0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0});
            broker.getInputStream().read();
        }

        boolean takesBoth = arguments[0].equals("locks");
        Races one = new Races();
        Races two = new Races();
        Thread first = repeat(() -> one.add(takesBoth ? two : null));
        Thread.sleep(5);
        repeat(() -> two.add(takesBoth ? one : null)).join(30_000);
        first.join(30_000);
        System.exit(COUNT.get() == 40 ? 0 : 1);
    }
}
