// Writes a CPU, heap, mutex, block and goroutine profile of itself into the current folder.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"sort"
	"sync"
	"time"
)

type order struct {
	ID    int
	Items []string
}

var retained [][]byte

func fibonacci(n int) int {
	if n < 2 {
		return n
	}
	return fibonacci(n-1) + fibonacci(n-2)
}

func encodeOrders() []byte {
	orders := make([]order, 500)
	for i := range orders {
		orders[i] = order{ID: i * 7919 % 500, Items: []string{fmt.Sprint("item-", i)}}
	}
	sort.Slice(orders, func(a, b int) bool { return orders[a].ID < orders[b].ID })
	return must(json.Marshal(orders))
}

func contend(lock *sync.Mutex, done *sync.WaitGroup) {
	defer done.Done()
	for range 20 {
		lock.Lock()
		time.Sleep(time.Millisecond)
		lock.Unlock()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	runtime.SetMutexProfileFraction(1)
	runtime.SetBlockProfileRate(1)
	must(0, pprof.StartCPUProfile(must(os.Create("go-cpu.pb.gz"))))
	for round := range 600 {
		fibonacci(27)
		if encoded := encodeOrders(); round%2 == 0 {
			retained = append(retained, encoded)
		}
	}
	pprof.StopCPUProfile()

	var lock sync.Mutex
	var done sync.WaitGroup
	for range 4 {
		done.Add(1)
		go contend(&lock, &done)
		go time.Sleep(time.Hour)
	}
	done.Wait()

	// The heap profile only covers allocations up to the last collection.
	runtime.GC()
	for _, name := range []string{"heap", "mutex", "block", "goroutine"} {
		must(0, pprof.Lookup(name).WriteTo(must(os.Create("go-"+name+".pb.gz")), 0))
	}
}
