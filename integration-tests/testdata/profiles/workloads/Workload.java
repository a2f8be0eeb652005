// Computes, allocates, sleeps and contends for a lock in three threads, so that a flight recording has events of each kind.

import java.util.TreeMap;

public class Workload extends Thread {
    private static final Object LOCK = new Object();
    static volatile long result;

    static long fibonacci(int n) {
        return n < 2 ? n : fibonacci(n - 1) + fibonacci(n - 2);
    }

    static long indexOrders() {
        TreeMap<String, byte[]> orders = new TreeMap<>();
        for (int i = 0; i < 10_000; i++) {
            orders.put(Integer.toString(i * 7919), new byte[64]);
        }
        return orders.size();
    }

    static void holdLock() {
        synchronized (LOCK) {
            try {
                Thread.sleep(20);
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
        }
    }

    @Override
    public void run() {
        for (int round = 0; round < 40; round++) {
            result = fibonacci(32) + indexOrders();
            holdLock();
        }
    }

    public static void main(String[] arguments) {
        for (int i = 0; i < 3; i++) {
            new Workload().start();
        }
    }
}
