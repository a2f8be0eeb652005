// The program of the Java recipe in docs/agents.md.
import java.util.*;

public class Shop {
    static int checkout(Random random) {
        TreeMap<String, Integer> cart = new TreeMap<>();
        for (int item = 0; item < 5000; item++) cart.merge(String.format("item-%d", random.nextInt(2000)), 1, Integer::sum);
        return cart.toString().length();
    }

    public static void main(String[] arguments) throws InterruptedException {
        Random random = new Random(1);
        // A fifth of a core.
        for (int step = 0; step < 20; step++) {
            for (long end = System.nanoTime() + 100_000_000L; System.nanoTime() < end; ) checkout(random);
            Thread.sleep(400);
        }
    }
}
