import io.pyroscope.http.Format;
import io.pyroscope.javaagent.EventType;
import io.pyroscope.javaagent.PyroscopeAgent;
import io.pyroscope.javaagent.config.Config;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import jdk.jfr.Recording;

/**
 * The twin of shop.go: {@code java Shop URL SERVICE VERSION POD SECONDS}. The public Java agent records the service shop. Its live objects
 * are only those of the last interval, which cannot show a leak, so Flight Recorder's samples of old objects record the other services.
 */
public final class Shop {
    record Item(String name, double price) {}

    private static final int CACHE_ENTRIES = 2400;
    private static final List<Item> ITEMS = new ArrayList<>();
    private static final List<byte[]> VISITS = new ArrayList<>();
    private static final Map<Long, byte[]> CACHE = new LinkedHashMap<>() {
        @Override
        protected boolean removeEldestEntry(Map.Entry<Long, byte[]> eldest) {
            return size() > CACHE_ENTRIES;
        }
    };
    private static final ExecutorService WORKERS = Executors.newFixedThreadPool(2);
    private static int rules;
    private static boolean leaks;
    private static volatile Object response;

    static List<Item> matchItems(String word) {
        List<Item> found = new ArrayList<>();
        for (Item item : ITEMS) if (item.name().toLowerCase().contains(word)) found.add(item);
        return found;
    }

    static void rankItems(List<Item> found) {
        found.sort(Comparator.comparingDouble(item -> Math.log(item.price())));
    }

    static void search() {
        List<Item> found = matchItems(Integer.toString(ThreadLocalRandom.current().nextInt(10)));
        rankItems(found);
        response = found;
    }

    static double applyDiscounts(List<Item> cart) {
        double total = 0;
        for (Item item : cart) {
            double price = item.price();
            for (int rule = 0; rule < rules; rule++) {
                if ((rule * 31 + item.name().length()) % 7 == 0) price = price * 0.9999 + Math.sqrt(price) / 1000;
            }
            total += price;
        }
        return total;
    }

    static double computeTax(List<Item> cart) {
        double tax = 0;
        for (Item item : cart) for (int region = 0; region < 20; region++) tax += StrictMath.pow(item.price(), 0.1 + region / 100.0);
        return tax;
    }

    static String renderReceipt(List<Item> cart, double total) {
        StringBuilder text = new StringBuilder();
        for (int copy = 0; copy < 15; copy++) for (Item item : cart) text.append(item.name()).append(' ').append(item.price());
        return text.append(total).toString();
    }

    static void checkout() {
        int first = ThreadLocalRandom.current().nextInt(1000);
        List<Item> cart = ITEMS.subList(first, first + 200);
        response = renderReceipt(cart, applyDiscounts(cart) + computeTax(cart));
    }

    static byte[] hashPassword(byte[] password) {
        try {
            MessageDigest digest = MessageDigest.getInstance("SHA-256");
            for (int round = 0; round < 8000; round++) password = digest.digest(password);
            return password;
        } catch (NoSuchAlgorithmException missing) {
            throw new IllegalStateException(missing);
        }
    }

    static void login() {
        response = hashPassword(new byte[16]);
    }

    static void cachePicture(long key) {
        CACHE.put(key, new byte[64 << 10]);
    }

    static void rememberVisit() {
        VISITS.add(new byte[24 << 10]);
    }

    static synchronized void visit() {
        response = new byte[256 << 10];
        cachePicture(ThreadLocalRandom.current().nextLong());
        if (leaks) rememberVisit();
    }

    /** Makes requests at a rate that swings around its mean. All pods swing together, as behind a load balancer. */
    static void send(Runnable request, double mean, double period) {
        double[] due = {0};
        Executors.newSingleThreadScheduledExecutor().scheduleAtFixedRate(() -> {
            // Add a random delay, because requests that are synchronised with the kernel's timer would always be sampled at the same point.
            LockSupport.parkNanos(ThreadLocalRandom.current().nextLong(40_000_000));
            double at = System.currentTimeMillis() / 1000.0;
            due[0] += mean * (1 + 0.45 * Math.sin(2 * Math.PI * at / period)) * (1 + 0.25 * Math.sin(2 * Math.PI * at / 130)) / 20;
            for (; due[0] >= 1; due[0]--) WORKERS.execute(request);
        }, 0, 50, TimeUnit.MILLISECONDS);
    }

    /** Pushes the old objects every two seconds. The recording never stops, because Flight Recorder would forget its samples. */
    static void pushOldObjects(String url, String name, long seconds) throws Exception {
        Recording recording = new Recording();
        recording.enable("jdk.OldObjectSample").withStackTrace().with("cutoff", "0 ns");
        recording.start();
        URI ingest = URI.create(url + "/ingest?format=jfr&name=" + URLEncoder.encode(name, StandardCharsets.UTF_8));
        Path file = Files.createTempFile("old-objects", ".jfr");
        long start = System.currentTimeMillis();
        for (int round = 1; round <= seconds / 2; round++) {
            Thread.sleep(Math.max(0, start + round * 2000L - System.currentTimeMillis()));
            // On the time scale of the replay, this collects the old generation every 50 minutes.
            if (round % 5 == 1) System.gc();
            try (Recording snapshot = new Recording()) {
                snapshot.setSettings(recording.getSettings());
                snapshot.start();
                snapshot.stop();
                snapshot.dump(file);
            }
            HttpURLConnection push = (HttpURLConnection) ingest.toURL().openConnection();
            push.setDoOutput(true);
            push.setRequestProperty("Content-Type", "application/octet-stream");
            Files.copy(file, push.getOutputStream());
            push.getInputStream().close();
        }
        Files.delete(file);
    }

    public static void main(String[] args) throws Exception {
        String url = args[0], service = args[1], version = args[2], pod = args[3];
        long seconds = Long.parseLong(args[4]);
        for (int at = 0; at < 4000; at++) ITEMS.add(new Item("Blue Widget " + at, 1 + Math.random() * 100));
        rules = version.equals("1.0.0") ? 1500 : 3000;
        leaks = service.equals("sessions");
        if (service.equals("shop")) {
            // Warm up the JIT compiler before the recording starts, because the replay stretches each recorded second to minutes.
            for (int round = 0; round < 400; round++) List.<Runnable>of(Shop::search, Shop::checkout, Shop::login).forEach(Runnable::run);
            send(Shop::search, 40, 23);
            send(Shop::checkout, 60, 37);
            send(Shop::login, 40, 59);
            // Use the interval timer, which does not require permission to use perf events.
            PyroscopeAgent.start(new Config.Builder()
                .setApplicationName("java-shop")
                .setServerAddress(url)
                .setFormat(Format.JFR)
                .setProfilingEvent(EventType.ITIMER)
                .setProfilingAlloc("512k")
                .setUploadInterval(Duration.ofSeconds(1))
                .setLabels(Map.of("version", version, "pod", pod))
                .build());
            Thread.sleep(seconds * 1000);
        } else {
            send(Shop::visit, 50, 290);
            pushOldObjects(url, "java-" + service + "{version=" + version + ",pod=" + pod + "}", seconds);
        }
        Runtime.getRuntime().halt(0);
    }
}
