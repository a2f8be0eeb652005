import datadog.trace.api.CorrelationIdentifier;
import datadog.trace.api.Trace;
import java.lang.management.ManagementFactory;

/** A program for Datadog's profiler. It works outside a span and within one, and prints the span's id and its CPU seconds. */
public class Shop {
  static volatile Object kept;

  static double work(double seconds) {
    var threads = ManagementFactory.getThreadMXBean();
    long start = threads.getCurrentThreadCpuTime();
    double sum = 0;
    while (threads.getCurrentThreadCpuTime() - start < seconds * 1e9) {
      for (int i = 1; i < 100_000; i++) sum += Math.sqrt(i + sum);
      kept = new byte[1 << 16];
    }
    kept = sum;
    return (threads.getCurrentThreadCpuTime() - start) / 1e9;
  }

  @Trace
  static void checkout() {
    System.out.println(CorrelationIdentifier.getSpanId() + " " + work(3));
  }

  public static void main(String[] arguments) throws InterruptedException {
    work(2);
    checkout();
    // The profiler does not upload when the program exits, so wait until its current upload period is over.
    Thread.sleep(9_000);
  }
}
