// Receives the Collector's requests at the address of the chart's server, and prints each as a line of JSON for the host.
// It does not wait for an answer of the host, because the guest's clock races while the guest is idle, and the Collector would time out.
package main

import (
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

const (
	// The guest's only core is busy while the profiler reads the executables of new programs. It drops their samples until then.
	calmCoresMax = 0.8
	// How long a part of the story may take, by the guest's clock.
	patience = 15 * time.Minute
)

type report struct {
	Part    string           `json:"part"`
	AtMs    int64            `json:"at_ms"`
	Path    string           `json:"path"`
	Headers http.Header      `json:"headers"`
	Body    []byte           `json:"body"`
	CPUUs   map[string]int64 `json:"cpu_us"`
}

type recorder struct {
	arrivals chan report
	part     string
	deadline time.Time
	last     report
}

func startRecorder() *recorder {
	r := &recorder{arrivals: make(chan report, 100)}
	listener := must(net.Listen("tcp", "127.0.0.1:4040"))
	go func() { check(http.Serve(listener, r)) }()
	return r
}

func (r *recorder) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	r.arrivals <- report{AtMs: time.Now().UnixMilli(), Path: request.URL.Path, Headers: request.Header, Body: must(io.ReadAll(request.Body))}
	response.Header().Set("content-type", "application/x-protobuf")
}

func (r *recorder) print(line any) {
	check(json.NewEncoder(os.Stdout).Encode(line))
}

// begin starts a part of the story. All parts begin right after a report, so each report belongs to one part.
func (r *recorder) begin(part string) {
	log.Print("part: ", part)
	r.part, r.deadline = part, time.Now().Add(patience)
	r.print(object{"begins": part})
}

// awaitReport prints the next report with the kernel's counts, and returns the cores that the node has used since the report before.
func (r *recorder) awaitReport() float64 {
	before := r.last
	select {
	case r.last = <-r.arrivals:
	case <-time.After(time.Until(r.deadline)):
		log.Fatalf("the part %q has not ended within %s", r.part, patience)
	}
	r.last.Part, r.last.CPUUs = r.part, countCPU()
	r.print(r.last)
	var usedUs int64
	for service, totalUs := range r.last.CPUUs {
		usedUs += totalUs - before.CPUUs[service]
	}
	return float64(usedUs) / float64(1000*(r.last.AtMs-before.AtMs))
}

func (r *recorder) awaitCalm() {
	for calmReports := 0; calmReports < 3; {
		calmReports++
		if r.awaitReport() > calmCoresMax {
			calmReports = 0
		}
	}
}

func (r *recorder) record(duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); {
		r.awaitReport()
	}
}
