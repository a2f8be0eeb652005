// The worker in Go. ../README.md describes its runs.
package main

import (
	"context"
	"crypto/md5"
	"math/rand/v2"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/grafana/pyroscope-go"
)

var (
	story    = os.Getenv("STORY")
	catalog  []byte
	invoice  []byte
	receipts [][]byte
)

func isIn(trouble string) bool {
	_, err := os.Stat(os.Getenv("TROUBLE_FILE"))
	return story == trouble && err == nil
}

//go:noinline
func loadCatalog() {
	catalog = make([]byte, 30<<20)
	for at := range catalog {
		catalog[at] = byte(at)
	}
}

//go:noinline
func matchItems() {
	md5.Sum(catalog[:1<<20])
}

//go:noinline
func renderInvoice() {
	invoice = make([]byte, 32<<10)
	for range 8 {
		md5.Sum(invoice)
	}
}

//go:noinline
func keepReceipt() {
	receipt := make([]byte, 136<<10) // fault: leak
	copy(receipt, catalog)
	receipts = append(receipts, receipt)
}

//go:noinline
func applyRefund() {
	var refunds map[string]int
	refunds["order"]++ // fault: crash
}

func main() {
	profiler, err := pyroscope.Start(pyroscope.Config{
		ApplicationName: os.Getenv("SERVICE"),
		ServerAddress:   os.Getenv("SERVER"),
		Tags:            map[string]string{"pod": os.Getenv("POD"), "version": os.Getenv("VERSION")},
	})
	if err != nil {
		panic(err)
	}
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	began, crashAfter := time.Now(), 50*time.Second+rand.N(50*time.Second)
	loadCatalog()
	for range time.Tick(100 * time.Millisecond) {
		if running.Err() != nil || story == "job" && time.Since(began) > time.Minute {
			break
		}
		matchItems()
		renderInvoice()
		if isIn("oom") {
			keepReceipt()
		}
		if isIn("crash") && time.Since(began) > crashAfter {
			applyRefund()
		}
	}
	// This call is not deferred, so that a panic does not send a last profile.
	profiler.Stop()
}
