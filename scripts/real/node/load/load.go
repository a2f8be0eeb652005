// Sends requests to the services. With the argument `browse` they compute, and with `reserve` they wait.
package main

import (
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"time"
)

const (
	shop     = "http://127.0.0.1:8001"
	checkout = "http://127.0.0.1:8002"
	web      = "http://127.0.0.1:8003"
	orders   = "http://127.0.0.1:8004"
)

// get ignores failures, because a service is down while it starts.
func get(url string) {
	if response, err := http.Get(url); err == nil {
		_, _ = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
	}
}

// browse pauses for random times, so that the requests are not in step with the profiler's timer.
func browse(url string, meanPause time.Duration) {
	for {
		time.Sleep(time.Duration(2 * rand.Float64() * float64(meanPause)))
		get(url)
	}
}

// reserve sends three requests at once. Each waits for 0.4 s, as for a slow backend, so together they are blocked for 1.2 s of each second.
func reserve(url string) {
	for range time.Tick(time.Second) {
		for range 3 {
			go get(url)
		}
	}
}

func main() {
	http.DefaultTransport.(*http.Transport).MaxIdleConnsPerHost = 3
	if os.Args[1] == "reserve" {
		go reserve(shop + "/reserve")
		go reserve(orders + "/reserve")
		reserve(checkout + "/reserve")
	}
	go browse(orders+"/", time.Second)
	go browse(shop+"/search", 500*time.Millisecond)
	go browse(checkout+"/search", time.Second)
	browse(web+"/", time.Second)
}
