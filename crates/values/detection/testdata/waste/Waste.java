package com.acme;

import com.sun.net.httpserver.HttpsConfigurator;
import com.sun.net.httpserver.HttpsServer;
import io.pyroscope.PyroscopeAsyncProfiler;
import java.io.File;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URI;
import java.security.KeyStore;
import java.security.MessageDigest;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** The twin of waste.go, recorded by the async-profiler in the public Java agent: {@code Waste RULE faulty|fixed FOLDER}. */
public final class Waste {
    interface Task {
        void run(int round) throws Exception;
    }

    static final class Node {
        Node next;
        int value;
    }

    static final class NotFound extends Exception {
        NotFound(boolean withStackTrace) {
            super("no such user", null, false, withStackTrace);
        }
    }

    private static final String EMAIL = "^[a-z0-9._-]+@[a-z0-9.-]+\\.[a-z]{2,8}$";
    private static final Pattern COMPILED = Pattern.compile(EMAIL);
    private static final Node[] ORDERS = new Node[5000];
    private static final Long[] BOXES = new Long[2000];
    private static final long[] VALUES = new long[2000];
    private static boolean faulty;
    private static URI url;
    private static volatile Object result;

    /** The useful work of each request. */
    static void sign() throws Exception {
        MessageDigest digest = MessageDigest.getInstance("SHA-256");
        byte[] sum = new byte[32];
        for (int round = 0; round < 100; round++) {
            digest.update(sum);
            digest.digest(sum, 0, sum.length);
        }
        result = sum;
    }

    static void validateEmail(int round) {
        for (int at = 0; at < 5; at++) result = faulty ? "someone@example.com".matches(EMAIL) : COMPILED.matcher("someone@example.com").matches();
    }

    static void fetchPrice(int round) throws Exception {
        HttpsURLConnection connection = (HttpsURLConnection) url.toURL().openConnection();
        if (faulty) connection.setRequestProperty("Connection", "close");
        try (var body = connection.getInputStream()) {
            result = body.readAllBytes();
        }
    }

    static void findUser(int round) {
        for (int at = 0; at < 5; at++) result = new NotFound(faulty);
    }

    static void copyOrders(int round) {
        int slot = round % ORDERS.length;
        if (faulty || ORDERS[slot] == null) {
            Node first = null;
            for (int at = 0; at < 1000; at++) {
                Node node = new Node();
                node.next = first;
                first = node;
            }
            ORDERS[slot] = first;
        }
        for (Node node = ORDERS[slot]; node != null; node = node.next) node.value = round;
    }

    static void countVisits(int round) {
        for (int at = 0; at < VALUES.length; at++) {
            if (faulty) BOXES[at] = 1000L + round + at;
            else VALUES[at] = 1000L + round + at;
        }
    }

    static void collectRows(int round) {
        List<String> rows = faulty ? new ArrayList<>() : new ArrayList<>(5000);
        for (int at = 0; at < 5000; at++) rows.add(EMAIL);
        result = rows;
    }

    static void startServer(String folder) throws Exception {
        char[] password = "secret".toCharArray();
        KeyStore keys = KeyStore.getInstance(new File(folder, "keys.p12"), password);
        KeyManagerFactory own = KeyManagerFactory.getInstance("PKIX");
        own.init(keys, password);
        TrustManagerFactory trusted = TrustManagerFactory.getInstance("PKIX");
        trusted.init(keys);
        SSLContext tls = SSLContext.getInstance("TLS");
        tls.init(own.getKeyManagers(), trusted.getTrustManagers(), null);
        HttpsURLConnection.setDefaultSSLSocketFactory(tls.getSocketFactory());
        HttpsServer server = HttpsServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        server.setHttpsConfigurator(new HttpsConfigurator(tls));
        server.createContext("/", exchange -> {
            exchange.sendResponseHeaders(200, 2);
            exchange.getResponseBody().write(new byte[2]);
            exchange.close();
        });
        server.start();
        url = URI.create("https://127.0.0.1:" + server.getAddress().getPort() + "/");
    }

    static void serve(Task task, int seconds) throws Exception {
        long end = System.nanoTime() + seconds * 1_000_000_000L;
        for (int round = 0; System.nanoTime() < end; round++) {
            sign();
            task.run(round);
        }
    }

    public static void main(String[] args) throws Exception {
        Task task = Map.<String, Task>of(
            "garbage-collection", Waste::copyOrders, "regexp-compile", Waste::validateEmail, "tls-handshake", Waste::fetchPrice,
            "stack-traces", Waste::findUser, "boxing", Waste::countVisits, "growing-collections", Waste::collectRows).get(args[0]);
        faulty = args[1].equals("faulty");
        if (args[0].equals("tls-handshake")) startServer(args[2]);
        serve(task, 2);
        PyroscopeAsyncProfiler.getAsyncProfiler().execute("start,jfr,event=itimer,alloc=4m,file=" + args[2] + "/cpu");
        serve(task, 3);
        PyroscopeAsyncProfiler.getAsyncProfiler().execute("stop");
        System.exit(0);
    }
}
