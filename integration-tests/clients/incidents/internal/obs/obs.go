// Package obs starts profiling and tracing with the usual SDKs.
package obs

import (
	"net/http"
	"os"
	"runtime"

	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	otelpyroscope "github.com/grafana/otel-profiling-go"
	"github.com/grafana/pyroscope-go"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

func Start(name string) chi.Router {
	runtime.SetMutexProfileFraction(5)
	runtime.SetBlockProfileRate(5)
	otel.SetTracerProvider(otelpyroscope.NewTracerProvider(sdktrace.NewTracerProvider()))
	pyroscope.Start(pyroscope.Config{
		ApplicationName: name, ServerAddress: os.Getenv("SERVER"),
		Tags: map[string]string{"pod": os.Getenv("POD"), "version": os.Getenv("VERSION"), "env": "prod"},
		ProfileTypes: []pyroscope.ProfileType{
			pyroscope.ProfileCPU, pyroscope.ProfileAllocObjects, pyroscope.ProfileAllocSpace,
			pyroscope.ProfileInuseObjects, pyroscope.ProfileInuseSpace, pyroscope.ProfileGoroutines,
			pyroscope.ProfileMutexCount, pyroscope.ProfileMutexDuration, pyroscope.ProfileBlockCount, pyroscope.ProfileBlockDuration,
		},
	})
	r := chi.NewRouter()
	r.Use(middleware.Recoverer, middleware.RequestID)
	r.Use(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			sc := trace.SpanContextFromContext(q.Context())
			w.Header().Set("X-Trace-Id", sc.TraceID().String())
			w.Header().Set("X-Span-Id", sc.SpanID().String())
			next.ServeHTTP(w, q)
		})
	})
	return r
}

func Serve(r http.Handler) {
	h := otelhttp.NewHandler(r, "http", otelhttp.WithSpanNameFormatter(func(_ string, q *http.Request) string { return q.Method + " " + q.URL.Path }))
	panic(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), h))
}
