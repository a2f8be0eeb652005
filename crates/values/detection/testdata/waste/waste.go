// Does one task for a few seconds, with or without its fault, and writes Go's CPU and allocation profiles: `waste RULE faulty|fixed FOLDER`.
package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"time"
)

type node struct {
	next  *node
	value [3]int
}

var (
	faulty bool
	email  = regexp.MustCompile(emailPattern)
	client *http.Client
	url    string
	orders [64]*node
	boxes  = make([]any, 2000)
	values = make([]int, 2000)
	result any
)

const emailPattern = `^[a-z0-9._-]+@[a-z0-9.-]+\.[a-z]{2,8}$`

// sign is the useful work of each request.
//
//go:noinline
func sign() {
	sum := sha256.Sum256(nil)
	for range 300 {
		sum = sha256.Sum256(sum[:])
	}
	result = sum[0]
}

//go:noinline
func validateEmail(int) {
	pattern := email
	if faulty {
		pattern = regexp.MustCompile(emailPattern)
	}
	result = pattern.MatchString("someone@example.com")
}

//go:noinline
func fetchPrice(int) {
	request, _ := http.NewRequest("GET", url, nil)
	request.Close = faulty
	response, err := client.Do(request)
	if err != nil {
		panic(err)
	}
	io.Copy(io.Discard, response.Body)
	response.Body.Close()
}

//go:noinline
func findUser(id int) {
	result = fmt.Errorf("user %d not found", id)
	if faulty {
		result = fmt.Errorf("user %d not found: %s", id, debug.Stack())
	}
}

//go:noinline
func copyOrders(round int) {
	first := &orders[round%len(orders)]
	if faulty || *first == nil {
		*first = nil
		for range 2000 {
			*first = &node{next: *first}
		}
	}
	for one := *first; one != nil; one = one.next {
		one.value[0] = round
	}
}

//go:noinline
func countVisits(round int) {
	for at := range values {
		if faulty {
			boxes[at] = 1000 + round + at
		} else {
			values[at] = 1000 + round + at
		}
	}
}

//go:noinline
func collectRows(round int) {
	var rows []int
	if !faulty {
		rows = make([]int, 0, 5000)
	}
	for at := range 5000 {
		rows = append(rows, round+at)
	}
	result = rows
}

func main() {
	tasks := map[string]func(int){
		"garbage-collection": copyOrders, "regexp-compile": validateEmail, "tls-handshake": fetchPrice,
		"stack-traces": findUser, "boxing": countVisits, "growing-collections": collectRows,
	}
	faulty = os.Args[2] == "faulty"
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "42") }))
	client, url = server.Client(), server.URL
	// A service has some state. Without it, the collector would run every few megabytes.
	state := make([]byte, map[bool]int{true: 0, false: 200 << 20}[os.Args[1] == "garbage-collection"])
	cpu, _ := os.Create(os.Args[3] + "/cpu")
	pprof.StartCPUProfile(cpu)
	for round, start := 0, time.Now(); time.Since(start) < 3*time.Second; round++ {
		sign()
		tasks[os.Args[1]](round)
	}
	pprof.StopCPUProfile()
	runtime.GC()
	allocations, _ := os.Create(os.Args[3] + "/alloc")
	pprof.Lookup("allocs").WriteTo(allocations, 0)
	runtime.KeepAlive(state)
}
