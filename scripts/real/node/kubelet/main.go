// Plays the kubelet of the guest: it starts the programs, lets the story of README.md happen, and prints what the Collector sends.
package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
)

const nodeName = "node-1"

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// A node has all programs of the story. Those that run twice have two pods.
type node struct {
	profilers, shops, checkouts, loads, jobs [2]*program
	orders                                   *program
	others                                   []*program
	recorder                                 *recorder
}

func newNode() *node {
	n := &node{}
	arguments := strings.Fields(string(must(os.ReadFile("/etc/agent/arguments"))))
	for at, version := range []string{"1.0", "1.1"} {
		n.profilers[at] = newProfiler(at, append([]string{"/otelcol-ebpf-profiler"}, arguments...))
		n.shops[at] = newDeployment("shop", version, "/app/shop", version)
		n.checkouts[at] = newDeployment("checkout", version, "/usr/bin/python3.11", "/app/checkout.py", version)
		// The pod's name and version must win over these.
		n.checkouts[at].variables = []string{"OTEL_SERVICE_NAME=checkout-api", "OTEL_RESOURCE_ATTRIBUTES=service.version=dev"}
		n.loads[at] = newDeployment("load", version, "/app/load", []string{"browse", "reserve"}[at])
		n.jobs[at] = newCronJob("report", at, "/usr/bin/bash", "/app/commands.sh", "15", "0")
	}
	n.orders = newDeployment("orders", "7.0", "/jdk/bin/java", "-Xmx64m", "-cp", "/app", "com.example.orders.Orders")
	n.others = []*program{
		newDeployment("web", "5.2", "/usr/bin/node", "/app/web.js"),
		newDeployment("pricing", "2.0", "/app/pricing"),
		newDeployment("worker", "1.0", "/usr/bin/python3.11", "/app/sleeper.py", "200", "4"),
		newDeployment("exporter", "1.0", "/usr/bin/python3.11", "/app/sleeper.py", "15", "0.02"),
		newDaemon("node/other", "/usr/bin/bash", "/app/commands.sh", "100000", "10"),
	}
	return n
}

// runSteadily runs the node with the chart's default configuration, first healthy and then with two slower releases.
func (n *node) runSteadily() {
	n.recorder.begin("start")
	start(n.profilers[0])
	n.recorder.awaitReport()
	start(n.shops[0], n.checkouts[0], n.orders, n.loads[0])
	start(n.others...)
	n.recorder.awaitCalm()

	n.recorder.begin("healthy")
	start(n.jobs[0])
	n.recorder.record(5 * time.Minute)

	n.recorder.begin("released")
	stop(n.shops[0], n.checkouts[0])
	start(n.shops[1], n.checkouts[1])
	n.recorder.record(2 * time.Minute)
	answer := must(http.Get("http://127.0.0.1:8001/checkout"))
	n.recorder.print(object{"trace": string(must(io.ReadAll(answer.Body)))})
	start(n.jobs[1])
	n.recorder.record(2 * time.Minute)
}

// runOffCPU restarts the profiler with the value `profiler.offCpu`, and lets requests wait.
func (n *node) runOffCPU() {
	n.recorder.begin("restart")
	stop(n.profilers[0], n.loads[0])
	// The profiler would read their executables again, which takes long in an emulator.
	stop(n.others...)
	check(os.Rename("/etc/agent/off-cpu.yaml", "/etc/agent/collector.yaml"))
	start(n.profilers[1])
	n.recorder.awaitReport()
	start(n.loads[1])
	n.recorder.awaitCalm()

	n.recorder.begin("off-cpu")
	n.recorder.record(2 * time.Minute)
}

func main() {
	if must(os.Hostname()) != nodeName {
		log.Fatal("this program starts an eBPF profiler, so it runs only in the guest")
	}
	n := newNode()
	serveKubernetesAPI()
	n.recorder = startRecorder()
	n.runSteadily()
	n.runOffCPU()
	n.recorder.begin("end")
}
