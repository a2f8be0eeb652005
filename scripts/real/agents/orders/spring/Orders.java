package com.example.orders;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Index;
import jakarta.persistence.Table;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.logging.LogLevel;
import org.springframework.boot.logging.LoggingSystem;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The order service on Spring Boot, with JPA, HikariCP and H2. ../../README.md describes its endpoints and incidents. */
@SpringBootApplication
public class Orders {
  static final int CONNECTIONS = 4;

  public static void main(String[] arguments) {
    SpringApplication application = new SpringApplication(Orders.class);
    application.setDefaultProperties(Map.of(
        "server.address", "127.0.0.1",
        "server.port", System.getenv("PORT"),
        "spring.datasource.hikari.maximum-pool-size", CONNECTIONS));
    application.run(arguments).getBean(OrderService.class).fill();
  }
}

@Entity
@Table(indexes = @Index(columnList = "customer"))
class Purchase {
  @Id public int id;
  public int customer;
  public String product;
  public int cents;
}

interface PurchaseRepository extends JpaRepository<Purchase, Integer> {
  List<Purchase> findByCustomer(int customer);
}

@Service
@Transactional(readOnly = true)
class OrderService {
  private static final Logger LOG = LoggerFactory.getLogger(OrderService.class);
  private final PurchaseRepository purchases;

  OrderService(PurchaseRepository purchases) {
    this.purchases = purchases;
  }

  @Transactional
  public void fill() {
    purchases.saveAll(IntStream.range(0, 4000).mapToObj(id -> {
      Purchase purchase = new Purchase();
      purchase.id = id;
      purchase.customer = id % 20;
      purchase.product = "product-" + id % 37;
      purchase.cents = 100 + id % 900;
      return purchase;
    }).toList());
  }

  public List<Purchase> listOrders(int customer) {
    List<Purchase> orders = purchases.findByCustomer(customer);
    for (Purchase order : orders) {
      LOG.debug("listing order {} of {} for {} cents", order.id, order.product, order.cents);
    }
    return orders;
  }

  public String writeInvoice(int customer) {
    StringBuilder invoice = new StringBuilder();
    for (Purchase order : purchases.findByCustomer(customer)) {
      LOG.debug("billing order {} of {} for {} cents", order.id, order.product, order.cents);
      invoice.append(String.format("%-20s %8.2f%n", order.product, order.cents / 100.0));
    }
    return invoice.toString();
  }

  public Map<String, Integer> sumByProduct(int customer) {
    Map<String, Integer> sums = new TreeMap<>();
    for (Purchase order : purchases.findByCustomer(customer)) {
      LOG.debug("adding order {} of {} for {} cents", order.id, order.product, order.cents);
      sums.merge(order.product, order.cents, Integer::sum);
    }
    return sums;
  }

  /** Keeps its transaction, and so its connection, while a slow recipient reads the export. */
  public void exportOrders() {
    purchases.count();
    LockSupport.parkNanos(500_000_000);
  }
}

@RestController
class OrderController {
  private final OrderService service;
  private final LoggingSystem logging;

  OrderController(OrderService service, LoggingSystem logging) {
    this.service = service;
    this.logging = logging;
  }

  @GetMapping("/orders/{customer}")
  List<Purchase> getOrders(@PathVariable int customer) {
    return service.listOrders(customer);
  }

  @GetMapping("/invoice/{customer}")
  String getInvoice(@PathVariable int customer) {
    return service.writeInvoice(customer);
  }

  @GetMapping("/products/{customer}")
  Map<String, Integer> getProducts(@PathVariable int customer) {
    return service.sumByProduct(customer);
  }

  @PostMapping("/debug")
  void startDebugLogging() {
    logging.setLogLevel(LoggingSystem.ROOT_LOGGER_NAME, LogLevel.DEBUG);
  }

  @PostMapping("/export")
  void startExport() {
    for (int worker = 0; worker < Orders.CONNECTIONS; worker++) {
      new Thread(() -> {
        while (true) service.exportOrders();
      }).start();
    }
  }
}
