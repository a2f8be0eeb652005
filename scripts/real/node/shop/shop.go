// The service in Go. Its argument is the version, and 1.1 is slower. It labels its goroutines as the tracing extension of the Go SDK does.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"runtime/pprof"
	"time"
)

var (
	rankings = map[string]int{"1.0": 2, "1.1": 14}[os.Args[1]]
	catalog  = make([]struct{ Article, Price int }, 150)
)

func matchItems() {
	for range 8 {
		json.Marshal(catalog)
	}
}

func rankItems() {
	for range rankings {
		json.Marshal(catalog) // fault: slower
	}
}

func reserveStock() {
	for range 20 {
		time.Sleep(20 * time.Millisecond) // fault: wait
	}
}

func priceCoupons() {
	for range 500 {
		json.Marshal(catalog) // fault: request
	}
}

func serve(path string, steps ...func()) {
	http.HandleFunc(path, func(response http.ResponseWriter, request *http.Request) {
		trace := fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
		labels := pprof.Labels("span_name", "GET "+path, "trace_id", trace, "span_id", trace[:16])
		pprof.Do(request.Context(), labels, func(context.Context) {
			for _, step := range steps {
				step()
			}
		})
		fmt.Fprint(response, trace)
	})
}

func main() {
	serve("/search", matchItems, rankItems)
	serve("/reserve", reserveStock)
	serve("/checkout", priceCoupons)
	panic(http.ListenAndServe("127.0.0.1:8001", nil))
}
