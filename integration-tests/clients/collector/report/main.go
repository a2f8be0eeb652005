// Reports samples of containers with the eBPF profiler's own reporter, for machines whose kernel does not let the profiler start.
// Arguments: the address of an OTLP receiver, and for each process the id of its container. Resource attributes that the process publishes can follow
// the id, as in ID,name=value. It samples 20 times a second, and finds each process at work in one of four.
package main

import (
	"context"
	"log"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/ebpf-profiler/libpf"
	"go.opentelemetry.io/ebpf-profiler/reporter"
	"go.opentelemetry.io/ebpf-profiler/reporter/samples"
	"go.opentelemetry.io/otel/attribute"
)

func main() {
	sender, err := reporter.NewOTLP(&reporter.Config{
		Name: "otelcol", CollAgentAddr: os.Args[1], DisableTLS: true, MaxRPCMsgSize: 1 << 20, SamplesPerSecond: 20, ReportInterval: 3 * time.Second,
		MaxGRPCRetries: 10, GRPCStartupBackoffTime: time.Second, GRPCConnectionTimeout: 10 * time.Second, GRPCOperationTimeout: 30 * time.Second,
	})
	if err == nil {
		err = sender.Start(context.Background())
	}
	if err != nil {
		log.Fatal(err)
	}
	var trace libpf.Trace
	for _, function := range []string{"main.computePrices", "main.main", "runtime.main"} {
		trace.Frames.Append(&libpf.Frame{Type: libpf.GoFrame, FunctionName: libpf.Intern(function), SourceFile: libpf.Intern("shop.go"), SourceLine: 1})
	}
	cpu := &samples.TypeMetadata{PeriodType: "cpu", PeriodUnit: "nanoseconds", SampleType: "samples", SampleUnit: "count"}
	for now := range time.Tick(200 * time.Millisecond) {
		for index, process := range os.Args[2:] {
			container, published := parseProcess(process)
			pid := libpf.PID(7 + index)
			err := sender.ReportTraceEvent(&trace, &samples.TraceEventMeta{
				Comm: libpf.NewCommFromString("shop"), ExecutablePath: libpf.Intern("/usr/bin/shop"), ContainerID: libpf.Intern(container),
				Timestamp: libpf.UnixTime64(now.UnixNano()), ProfileType: cpu, PID: pid, TID: pid, ResourceAttrs: published,
			})
			if err != nil {
				log.Fatal(err)
			}
		}
	}
}

func parseProcess(argument string) (string, attribute.Set) {
	words := strings.Split(argument, ",")
	var published []attribute.KeyValue
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		published = append(published, attribute.String(name, value))
	}
	return words[0], attribute.NewSet(published...)
}
