// The program of the Java recipe in docs/agents.md.
import java.util.*;

public class Shop {
    // This function does pure computation, because the JDK's sampler misses time in the JVM's own routines, such as copying arrays.
    static int checkout(Random random) {
        int total = 0;
        for (int item = 0; item < 50_000; item++) total += random.nextInt(2000);
        return total;
    }

    public static void main(String[] arguments) throws InterruptedException {
        Random random = new Random(1);
        // Alternate between work and sleep, so that the program uses 0.2 cores.
        for (int step = 0; step < 20; step++) {
            for (long end = System.nanoTime() + 100_000_000L; System.nanoTime() < end; ) checkout(random);
            Thread.sleep(400);
        }
    }
}
