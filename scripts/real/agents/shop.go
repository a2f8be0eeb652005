// The shop in Go. README.md describes its endpoints and faults.
package main

import (
	"context"
	"crypto/md5"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/DataDog/dd-trace-go/v2/ddtrace/tracer"
	"github.com/DataDog/dd-trace-go/v2/profiler"
	otelpyroscope "github.com/grafana/otel-profiling-go"
	"github.com/grafana/pyroscope-go"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

var (
	isFaulty  = os.Getenv("VERSION") == "1.1"
	isAdvised = os.Getenv("ADVISED") != ""
	catalog   = make([]byte, 1<<20)
	stock     sync.Mutex
	orders    [][]byte
)

func choose(healthy, faulty int) int {
	if isFaulty {
		return faulty
	}
	return healthy
}

func matchItems() {
	for range 8 {
		md5.Sum(catalog)
	}
}

func rankItems() {
	for range choose(2, 14) {
		md5.Sum(catalog) // fault: slower
	}
}

func reserveStock() {
	stock.Lock() // fault: wait
	defer stock.Unlock()
	time.Sleep(time.Duration(choose(1, 200)) * time.Millisecond)
}

func rememberOrder() {
	orders = append(orders[:choose(0, len(orders))], make([]byte, 1<<18)) // fault: leak
}

func priceCoupons() {
	for range 500 {
		md5.Sum(catalog) // fault: request
	}
}

// A starter begins a span. It returns the id of its trace, and the function that ends it.
type starter func(ctx context.Context, name string) (string, func())

func startPyroscope() starter {
	config := pyroscope.Config{
		ApplicationName: os.Getenv("SERVICE"),
		ServerAddress:   os.Getenv("SERVER"),
		Tags:            map[string]string{"pod": os.Getenv("POD"), "version": os.Getenv("VERSION")},
	}
	if isAdvised {
		runtime.SetMutexProfileFraction(5)
		runtime.SetBlockProfileRate(10000)
		config.ProfileTypes = append(pyroscope.DefaultProfileTypes, pyroscope.ProfileMutexDuration, pyroscope.ProfileBlockDuration, pyroscope.ProfileGoroutines)
	}
	if _, err := pyroscope.Start(config); err != nil {
		panic(err)
	}
	spans := otelpyroscope.NewTracerProvider(sdktrace.NewTracerProvider()).Tracer("shop")
	return func(ctx context.Context, name string) (string, func()) {
		_, span := spans.Start(ctx, name)
		return span.SpanContext().TraceID().String(), func() { span.End() }
	}
}

func startDatadog() starter {
	var options []profiler.Option
	if isAdvised {
		options = append(options, profiler.WithProfileTypes(profiler.CPUProfile, profiler.HeapProfile, profiler.MutexProfile, profiler.BlockProfile, profiler.GoroutineProfile))
	}
	if err := tracer.Start(); err != nil {
		panic(err)
	}
	if err := profiler.Start(options...); err != nil {
		panic(err)
	}
	return func(ctx context.Context, name string) (string, func()) {
		span, _ := tracer.StartSpanFromContext(ctx, "http.request", tracer.ResourceName(name), tracer.SpanType("web"))
		return span.Context().TraceID(), func() { span.Finish() }
	}
}

func main() {
	startSpan := map[string]func() starter{"pyroscope": startPyroscope, "datadog": startDatadog}[os.Getenv("AGENT")]()
	serve := func(path string, steps ...func()) {
		http.HandleFunc(path, func(response http.ResponseWriter, request *http.Request) {
			trace, end := startSpan(request.Context(), "GET "+path)
			defer end()
			for _, step := range steps {
				step()
			}
			fmt.Fprint(response, trace)
		})
	}
	serve("/search", matchItems, rankItems)
	serve("/reserve", reserveStock)
	serve("/order", rememberOrder)
	serve("/checkout", priceCoupons)
	panic(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
