// Command checkout has four faults: a spike, a lock, a slow request and a leak. Their lines are marked.
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"sort"
	"strconv"
	"sync"
	"time"

	"example.com/shop/internal/obs"
)

type Item struct {
	SKU   string
	Name  string
	Cents int
}

func loadCart(n int) []Item {
	c := make([]Item, n)
	for i := range c {
		c[i] = Item{fmt.Sprintf("sku-%d", i*7919%1000), "item " + strconv.Itoa(i), i * 31 % 977}
	}
	return c
}

func signReceipt(b []byte) [32]byte {
	h := sha256.Sum256(b)
	for i := 0; i < 4000; i++ {
		h = sha256.Sum256(h[:])
	}
	return h
}

func handleCart(w http.ResponseWriter, r *http.Request) {
	c := loadCart(1200)
	sort.Slice(c, func(i, j int) bool { return c[i].SKU < c[j].SKU })
	json.NewEncoder(w).Encode(c)
}

func handlePay(w http.ResponseWriter, r *http.Request) {
	b, _ := json.Marshal(loadCart(300))
	if n, _ := strconv.Atoi(r.URL.Query().Get("coupons")); n > 0 {
		bestCouponCombo(n)
	}
	rememberSession(r)
	fmt.Fprintf(w, "%x", signReceipt(b))
}

// A request with many coupons takes seconds.
func bestCouponCombo(n int) (best int) {
	for m := 0; m < 1<<n; m++ {
		s := 0
		for i := 0; i < n; i++ { // incident: request
			s += (m >> i & 1) * (i*37%11 + 1)
		}
		if s%97 > best {
			best = s % 97
		}
	}
	return
}

// Sessions are never evicted.
var (
	sessMu   sync.Mutex
	sessions [][]byte
)

func rememberSession(r *http.Request) {
	buf := make([]byte, 24<<10) // incident: leak
	copy(buf, r.URL.String())
	sessMu.Lock()
	sessions = append(sessions, buf)
	sessMu.Unlock()
}

// A lock is held over a call to a slow backend.
var stockMu sync.Mutex

func reserveStock() {
	stockMu.Lock() // incident: lock
	defer stockMu.Unlock()
	callWarehouse()
}

func callWarehouse() { time.Sleep(300 * time.Millisecond) }

func handleReserve(w http.ResponseWriter, r *http.Request) {
	reserveStock()
	w.Write([]byte("ok"))
}

// A scheduled job burns CPU for 20 seconds in one pod.
func rebuildTaxTables() {
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); {
		x := new(big.Int).MulRange(1, 4000) // incident: spike
		var b bytes.Buffer
		b.WriteString(x.String())
	}
}

func main() {
	r := obs.Start("checkout")
	r.Get("/cart", handleCart)
	r.Get("/pay", handlePay)
	r.Get("/reserve", handleReserve)
	r.Get("/cron", func(http.ResponseWriter, *http.Request) { go rebuildTaxTables() })
	obs.Serve(r)
}
