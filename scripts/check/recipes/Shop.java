// The program of the Java recipe in docs/agents.md.
import java.util.*;

public class Shop {
    static int checkout(Random random) {
        TreeMap<String, Integer> cart = new TreeMap<>();
        for (int item = 0; item < 5000; item++) cart.merge(String.format("item-%d", random.nextInt(2000)), 1, Integer::sum);
        return cart.toString().length();
    }

    public static void main(String[] arguments) {
        Random random = new Random(1);
        for (long end = System.nanoTime() + 2_000_000_000L; System.nanoTime() < end; ) checkout(random);
    }
}
