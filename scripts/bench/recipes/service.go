// A service for bench-recipes.py, with a steady load and as many idle goroutines as its first argument says.
// With a second argument, the SDK pushes to that address.
package main

import (
	"fmt"
	"net/http"
	_ "net/http/pprof"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/grafana/pyroscope-go"
)

func checkout() int {
	var items []string
	for item := range 10_000 {
		items = append(items, fmt.Sprint("item-", item*7919%10_000))
	}
	slices.Sort(items)
	return len(strings.Join(items, ""))
}

func main() {
	goroutines, _ := strconv.Atoi(os.Args[1])
	for range goroutines {
		go func() { select {} }()
	}
	go http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil)
	if len(os.Args) > 2 {
		types := append(pyroscope.DefaultProfileTypes, pyroscope.ProfileGoroutines)
		if _, err := pyroscope.Start(pyroscope.Config{ApplicationName: "shop", ServerAddress: os.Args[2], ProfileTypes: types}); err != nil {
			panic(err)
		}
	}
	for checkout() > 0 {
		time.Sleep(100 * time.Millisecond)
	}
}
