// A small shop under the public Go SDK, whose load and mix of requests keep changing: `shop URL SERVICE VERSION POD SECONDS`.
//
// The service `shop` works hard, and from version 1.1.0 on, applyDiscounts checks twice as many rules. The services `sessions` and `catalog`
// fill a cache that levels off, and `sessions` also leaks in rememberVisit.
package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand"
	"net/http"
	"net/http/httptest"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/grafana/pyroscope-go"
)

type item struct {
	Name  string
	Price float64
	Tags  []string
}

const cacheEntries = 2400

var (
	items  []item
	rules  int
	lock   sync.Mutex
	cache  = map[int][]byte{}
	visits [][]byte
	leaks  bool
)

//go:noinline
func matchItems(word string) (found []item) {
	for _, one := range items {
		if strings.Contains(strings.ToLower(one.Name), word) {
			found = append(found, one)
		}
	}
	return found
}

//go:noinline
func rankItems(found []item) {
	sort.Slice(found, func(i, j int) bool { return math.Log(found[i].Price) < math.Log(found[j].Price) })
}

func search(w http.ResponseWriter, _ *http.Request) {
	found := matchItems(strconv.Itoa(rand.Intn(10)))
	rankItems(found)
	json.NewEncoder(w).Encode(found[:200])
}

//go:noinline
func applyDiscounts(cart []item) (total float64) {
	for _, one := range cart {
		price := one.Price
		for rule := range rules {
			if (rule*31+len(one.Name))%7 == 0 {
				price = price*0.9999 + math.Sqrt(price)/1000
			}
		}
		total += price
	}
	return total
}

//go:noinline
func computeTax(cart []item) (tax float64) {
	for _, one := range cart {
		for region := range 40 {
			tax += math.Pow(one.Price, 0.1+float64(region)/100)
		}
	}
	return tax
}

//go:noinline
func renderReceipt(w io.Writer, cart []item, total float64) {
	var text strings.Builder
	for range 5 {
		for _, one := range cart {
			fmt.Fprintf(&text, "%-30s %8.2f %v\n", one.Name, one.Price, one.Tags)
		}
	}
	fmt.Fprintln(w, text.Len(), total)
}

func checkout(w http.ResponseWriter, _ *http.Request) {
	cart := items[rand.Intn(1000):][:200]
	renderReceipt(w, cart, applyDiscounts(cart)+computeTax(cart))
}

//go:noinline
func hashPassword(password []byte) [32]byte {
	sum := sha256.Sum256(password)
	for range 8000 {
		sum = sha256.Sum256(sum[:])
	}
	return sum
}

func login(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintf(w, "%x", hashPassword([]byte(r.RemoteAddr)))
}

//go:noinline
func cachePicture(key int) {
	for old := range cache {
		if len(cache) < cacheEntries {
			break
		}
		delete(cache, old)
	}
	cache[key] = make([]byte, 64<<10)
}

//go:noinline
func rememberVisit() {
	visits = append(visits, make([]byte, 24<<10))
}

func visit(w http.ResponseWriter, _ *http.Request) {
	page := make([]byte, 256<<10)
	lock.Lock()
	cachePicture(rand.Int())
	if leaks {
		rememberVisit()
	}
	lock.Unlock()
	time.Sleep(300 * time.Millisecond)
	w.Write(page[:100])
}

// send requests a URL at a rate that oscillates around its mean. All pods oscillate in phase, as they would behind a load balancer. It limits the
// number of concurrent requests, because on a busy machine a backlog would starve the profiler.
func send(url string, mean, period float64, runningMax int) {
	running := make(chan bool, runningMax)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}
	due := 0.0
	for now := range time.Tick(50 * time.Millisecond) {
		// Add a random delay, because requests that are synchronised with the kernel's timer would always be sampled at the same point.
		time.Sleep(time.Duration(rand.Intn(40_000)) * time.Microsecond)
		at := float64(now.UnixMilli()) / 1000
		for due += mean * (1 + 0.45*math.Sin(2*math.Pi*at/period)) * (1 + 0.25*math.Sin(2*math.Pi*at/130)) / 20; due >= 1; due-- {
			running <- true
			go func() {
				defer func() { <-running }()
				if response, err := client.Get(url); err == nil {
					io.Copy(io.Discard, response.Body)
					response.Body.Close()
				}
			}()
		}
	}
}

func main() {
	if len(os.Args) != 6 {
		panic("usage: shop URL SERVICE VERSION POD SECONDS")
	}
	service, version := os.Args[2], os.Args[3]
	seconds, err := strconv.Atoi(os.Args[5])
	if err != nil {
		panic(err)
	}
	for at := range 4000 {
		items = append(items, item{fmt.Sprintf("Blue Widget %d", at), 1 + rand.Float64()*100, []string{"new", "sale"}})
	}
	rules, leaks = 1500, service == "sessions"
	if version != "1.0.0" {
		rules *= 2
	}
	routes := http.NewServeMux()
	routes.HandleFunc("/search", search)
	routes.HandleFunc("/checkout", checkout)
	routes.HandleFunc("/login", login)
	routes.HandleFunc("/visit", visit)
	url := httptest.NewServer(routes).URL
	config := pyroscope.Config{
		ApplicationName: "go-" + service,
		ServerAddress:   os.Args[1],
		Tags:            map[string]string{"version": version, "pod": os.Args[4]},
	}
	if service == "shop" {
		config.UploadRate, config.DisableGCRuns = time.Second, true
		config.ProfileTypes = []pyroscope.ProfileType{pyroscope.ProfileCPU, pyroscope.ProfileAllocSpace}
		go send(url+"/search", 40, 23, 1)
		go send(url+"/checkout", 60, 37, 1)
		go send(url+"/login", 40, 59, 1)
	} else {
		config.UploadRate = 2 * time.Second
		config.ProfileTypes = []pyroscope.ProfileType{pyroscope.ProfileInuseSpace, pyroscope.ProfileGoroutines}
		go send(url+"/visit", 50, 290, 100)
	}
	if _, err := pyroscope.Start(config); err != nil {
		panic(err)
	}
	time.Sleep(time.Duration(seconds) * time.Second)
}
