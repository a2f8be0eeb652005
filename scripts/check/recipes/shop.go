// The program of the recipe for scraping in docs/agents.md. It uses a fifth of a core.
package main

import (
	"net/http"
	_ "net/http/pprof"
	"syscall"
	"time"
)

var sink int

//go:noinline
func checkout() time.Duration {
	for item := 0; item < 1_000_000; item++ {
		sink += item
	}
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func main() {
	go http.ListenAndServe("127.0.0.1:6061", nil)
	for range time.Tick(500 * time.Millisecond) {
		for end := checkout() + 100*time.Millisecond; checkout() < end; {
		}
	}
}
