// The service in Java.
package com.example.orders;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.HashMap;
import java.util.concurrent.Executors;

public class Orders {
  static volatile long sink;

  static void groupOrders() {
    var totals = new HashMap<String, Long>();
    for (long order = 0; order < 1500; order++) {
      totals.put(Long.toString(order % 200), order);
    }
    sink = totals.size();
  }

  static void computeTax() {
    long tax = 1;
    for (int line = 0; line < 80_000; line++) {
      tax = (tax * 31 + line) % 1_000_003;
    }
    sink = tax;
  }

  static void reserveStock() throws IOException {
    try {
      for (int item = 0; item < 20; item++) {
        Thread.sleep(20);
      }
    } catch (InterruptedException interruption) {
      throw new IOException(interruption);
    }
  }

  static void handle(HttpExchange exchange) throws IOException {
    if (exchange.getRequestURI().getPath().equals("/reserve")) {
      reserveStock();
    } else {
      groupOrders();
      computeTax();
    }
    exchange.sendResponseHeaders(204, -1);
    exchange.close();
  }

  public static void main(String[] arguments) throws IOException {
    var server = HttpServer.create(new InetSocketAddress("127.0.0.1", 8004), 0);
    server.createContext("/", Orders::handle);
    server.setExecutor(Executors.newFixedThreadPool(4));
    server.start();
  }
}
