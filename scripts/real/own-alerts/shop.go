// A shop whose orders take one lock. After a request to /slow, they hold it for much longer. It exports their latency.
// Its argument is the address to listen on. With a second argument, it plays the customers of that address.
package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"log"
	"net/http"
	_ "net/http/pprof"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const customers = 24

var (
	stock           sync.Mutex
	isSlow          atomic.Bool
	orders, totalNs atomic.Int64
	catalogue       = make([]byte, 200<<10)
)

func reserveStock() {
	stock.Lock()
	defer stock.Unlock()
	if isSlow.Load() {
		time.Sleep(100 * time.Millisecond)
	}
}

func order(w http.ResponseWriter, _ *http.Request) {
	start := time.Now()
	reserveStock()
	fmt.Fprintf(w, "%x", sha256.Sum256(catalogue))
	orders.Add(1)
	totalNs.Add(int64(time.Since(start)))
}

func writeMetrics(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	fmt.Fprintf(w, "order_seconds_count %d\norder_seconds_sum %f\n", orders.Load(), time.Duration(totalNs.Load()).Seconds())
}

func sendOrders(url string) {
	for range time.Tick(time.Second) {
		if answer, err := http.Get(url); err == nil {
			_, _ = io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
		}
	}
}

// The customers run in a process of their own, so that the shop's profiles have only the shop.
func main() {
	if len(os.Args) > 2 {
		for range customers {
			go sendOrders("http://" + os.Args[1] + "/order")
		}
		select {}
	}
	runtime.SetBlockProfileRate(10_000)
	runtime.SetMutexProfileFraction(5)
	http.HandleFunc("/order", order)
	http.HandleFunc("/metrics", writeMetrics)
	http.HandleFunc("/slow", func(http.ResponseWriter, *http.Request) { isSlow.Store(true) })
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
