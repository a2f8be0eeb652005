package com.example.shop;

import com.sun.net.httpserver.HttpServer;
import datadog.trace.api.CorrelationIdentifier;
import datadog.trace.api.Trace;
import io.pyroscope.javaagent.api.ProfilerApi;
import io.pyroscope.javaagent.api.ProfilerApiHolder;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Executors;
import java.util.concurrent.locks.LockSupport;

/** The shop in Java. README.md describes its endpoints and faults. */
public final class Shop {
  static final boolean IS_FAULTY = System.getenv("VERSION").equals("1.1");
  static final Object STOCK = new Object();
  static final List<byte[]> ORDERS = new ArrayList<>();
  static volatile double score;

  static void matchItems() {
    double sum = 0;
    for (int item = 0; item < 2_000_000; item++) sum += Math.sqrt(item + sum);
    score = sum;
  }

  static void rankItems() {
    double sum = 0;
    for (int item = 0; item < (IS_FAULTY ? 3_500_000 : 500_000); item++) sum += Math.sqrt(item + sum); // fault: slower
    score = sum;
  }

  static void reserveStock() {
    synchronized (STOCK) { // fault: wait
      LockSupport.parkNanos(IS_FAULTY ? 200_000_000 : 1_000_000);
    }
  }

  static void rememberOrder() {
    if (!IS_FAULTY) ORDERS.clear();
    ORDERS.add(new byte[1 << 18]); // fault: leak
  }

  static void priceCoupons() {
    double sum = 0;
    for (int item = 0; item < 120_000_000; item++) sum += Math.sqrt(item + sum); // fault: request
    score = sum;
  }

  /** Tells Pyroscope's agent of a span, with the calls that it offers to its extension for OpenTelemetry. */
  static String traceWithPyroscope(String name, Runnable work) {
    ProfilerApi agent = ProfilerApiHolder.INSTANCE.get();
    String trace = UUID.randomUUID().toString().replace("-", "");
    agent.setTracingContext(UUID.randomUUID().getMostSignificantBits(), agent.registerConstant(name));
    agent.setTraceId(trace);
    work.run();
    agent.clearTraceId();
    agent.setTracingContext(0, 0);
    return trace;
  }

  /** An annotation has a fixed name, so only the request whose trace is looked for gets a span. */
  @Trace(operationName = "http.request", resourceName = "GET /checkout")
  static String traceWithDatadog(Runnable work) {
    work.run();
    return CorrelationIdentifier.getTraceId() + " " + CorrelationIdentifier.getSpanId();
  }

  static String answer(String path, Runnable work) {
    if (System.getenv("AGENT").equals("pyroscope")) return traceWithPyroscope("GET " + path, work);
    if (path.equals("/checkout")) return traceWithDatadog(work);
    work.run();
    return "done";
  }

  static void serve(HttpServer server, String path, Runnable work) {
    server.createContext(path, exchange -> {
      byte[] trace = answer(path, work).getBytes();
      exchange.sendResponseHeaders(200, trace.length);
      exchange.getResponseBody().write(trace);
      exchange.close();
    });
  }

  public static void main(String[] arguments) throws Exception {
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("PORT"))), 0);
    server.setExecutor(Executors.newFixedThreadPool(6));
    serve(server, "/search", () -> {
      matchItems();
      rankItems();
    });
    serve(server, "/reserve", Shop::reserveStock);
    serve(server, "/order", Shop::rememberOrder);
    serve(server, "/checkout", Shop::priceCoupons);
    server.start();
  }
}
