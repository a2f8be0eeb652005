// A service for bench-recipes.py, with a steady load and as many idle threads as its argument says.
import java.util.concurrent.Semaphore;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

public class Service {
    static int checkout() {
        return IntStream.range(0, 20_000).mapToObj(item -> "item-" + item * 7919 % 20_000).sorted().collect(Collectors.joining()).length();
    }

    public static void main(String[] arguments) throws InterruptedException {
        for (int thread = 0; thread < Integer.parseInt(arguments[0]); thread++) {
            new Thread(new Semaphore(0)::acquireUninterruptibly).start();
        }
        while (checkout() > 0) {
            Thread.sleep(100);
        }
    }
}
