// A program with Datadog's profiler. It works for a fifth of its time, within one span, and prints the span's id and its CPU seconds.
package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/DataDog/dd-trace-go/v2/ddtrace/tracer"
	"github.com/DataDog/dd-trace-go/v2/profiler"
)

var sink int

func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

//go:noinline
func checkout() {
	for end := cpuTime() + 100*time.Millisecond; cpuTime() < end; {
		for item := 0; item < 1_000_000; item++ {
			sink += item
		}
	}
}

func main() {
	tracer.Start()
	if err := profiler.Start(profiler.WithPeriod(4*time.Second), profiler.CPUDuration(4*time.Second)); err != nil {
		panic(err)
	}
	time.Sleep(time.Second)
	span, _ := tracer.StartSpanFromContext(context.Background(), "request")
	began := cpuTime()
	for round := 0; round < 20; round++ {
		checkout()
		time.Sleep(400 * time.Millisecond)
	}
	fmt.Println(span.Context().SpanID(), (cpuTime() - began).Seconds())
	span.Finish()
	time.Sleep(6 * time.Second)
	profiler.Stop()
	tracer.Stop()
}
