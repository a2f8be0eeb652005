// The order service on Javalin and Jetty. ../../README.md describes its endpoints and incidents.
package com.example.orders;

import io.javalin.Javalin;
import io.javalin.http.Context;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

public class Orders {
  record Order(int customer, String product, int cents) {}

  static final List<Order> ORDERS = IntStream.range(0, 10000).mapToObj(id -> new Order(id % 20, "product-" + id % 37, 100 + id % 900)).toList();
  static volatile boolean isRateExpired;

  static List<Order> findOrders(Context request) {
    int customer = Integer.parseInt(request.pathParam("customer"));
    return ORDERS.stream().filter(order -> order.customer == customer).toList();
  }

  // The pause stands for a call to a backend, during which the lock is held.
  static synchronized double findExchangeRate() throws InterruptedException {
    if (isRateExpired) Thread.sleep(120);
    return 1.1;
  }

  static void listOrders(Context request) {
    request.result(findOrders(request).toString());
  }

  static void writeInvoice(Context request) throws InterruptedException {
    double rate = findExchangeRate();
    request.result(findOrders(request).stream().map(order -> String.format("%s: %.2f%n", order.product, order.cents * rate)).collect(Collectors.joining()));
  }

  static void sumByProduct(Context request) {
    request.result(findOrders(request).stream().collect(Collectors.groupingBy(Order::product, Collectors.summingInt(Order::cents))).toString());
  }

  public static void main(String[] arguments) {
    Javalin.create()
        .get("/orders/{customer}", Orders::listOrders)
        .get("/invoice/{customer}", Orders::writeInvoice)
        .get("/products/{customer}", Orders::sumByProduct)
        .post("/expire", request -> isRateExpired = true)
        .start("127.0.0.1", Integer.parseInt(System.getenv("PORT")));
  }
}
