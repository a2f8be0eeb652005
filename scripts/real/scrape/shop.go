// The program that scrape-test.py scrapes. `shop busy ADDRESS` keeps one core busy and allocates 2 GiB once. `shop steady ADDRESS` allocates
// 64 MiB per second. Both print their age and CPU time in seconds ten times per second, because they are killed without warning.
package main

import (
	"fmt"
	"log"
	"net/http"
	_ "net/http/pprof"
	"os"
	"runtime"
	"syscall"
	"time"
)

var kept []byte

// Objects this large are nearly always sampled, so the profile has no sampling error.
//
//go:noinline
func allocate() { kept = make([]byte, 4<<20) }

//go:noinline
func spin() {
	for count := 0; ; count++ {
	}
}

func main() {
	began, isBusy := time.Now(), os.Args[1] == "busy"
	go func() { log.Fatal(http.ListenAndServe(os.Args[2], nil)) }()
	if isBusy {
		go spin()
	}
	for objects := 0; ; time.Sleep(100 * time.Millisecond) {
		age := time.Since(began).Seconds()
		due := int(age * 16)
		if isBusy {
			due = min(512, int((age-4)*128))
		}
		for ; objects < due; objects++ {
			allocate()
		}
		// Go adds allocations to its profile only when it collects garbage.
		runtime.GC()
		var usage syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
		fmt.Println(age, time.Duration(usage.Utime.Nano()+usage.Stime.Nano()).Seconds())
	}
}
