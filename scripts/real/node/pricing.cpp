// The service in C++. It has two threads, which each work for 2 % of the time.
#include <sys/prctl.h>

#include <chrono>
#include <ctime>
#include <map>
#include <random>
#include <string>
#include <thread>

volatile size_t sink;

[[gnu::noinline]] void buildIndex() {
  std::map<std::string, int> prices;
  for (int at = 0; at < 60; at++) prices["article-number-" + std::to_string(at * 7919 % 1000)] = at;
  sink = prices.size();
}

[[gnu::noinline]] void computeDiscounts() {
  for (size_t at = 1; at < 10000; at++) sink = sink * 31 % at;
}

double threadSeconds() {
  timespec used;
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return used.tv_sec + used.tv_nsec / 1e9;
}

void serve(const char *name, void (*work)()) {
  prctl(PR_SET_NAME, name);
  std::mt19937 draws(std::random_device{}());
  for (double due = 0;;) {
    double pause = std::uniform_real_distribution<>(0, 1)(draws);
    std::this_thread::sleep_for(std::chrono::duration<double>(pause));
    for (due += 0.02 * pause; threadSeconds() < due;) work();
  }
}

int main() {
  std::thread indexer(serve, "indexer", buildIndex);
  // The kernel keeps 15 bytes of a name, which here ends inside the fifth Chinese character.
  std::thread discounts(serve, "价格-计算线程", computeDiscounts);
  indexer.join();
}
