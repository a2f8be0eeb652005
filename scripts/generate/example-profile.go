// Records docs/examples/shop.pb.gz, the profile that the README pushes: a small web shop under load, for five seconds.
//
// Usage: go run -trimpath scripts/generate/example-profile.go > docs/examples/shop.pb.gz
package main

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime/pprof"
	"sort"
	"time"
)

type Product struct {
	Name  string
	Price int
}

var page = template.Must(template.New("").Parse(`{{range .}}<li><a href="/{{.Name}}">{{.Name}}</a> {{.Price}}{{end}}`))

func loadProducts() (products []Product) {
	for id := range 400 {
		products = append(products, Product{fmt.Sprintf("product-%x", sha256.Sum256(fmt.Append(nil, id)))[:20], id * 7919 % 1000})
	}
	return products
}

func search(w http.ResponseWriter, _ *http.Request) {
	var found []Product
	for _, product := range loadProducts() {
		if regexp.MustCompile(`-[0-3]\w+`).MatchString(product.Name) {
			found = append(found, product)
		}
	}
	sort.Slice(found, func(a, b int) bool { return found[a].Price < found[b].Price })
	_ = page.Execute(w, found)
}

func export(w http.ResponseWriter, _ *http.Request) {
	packed := gzip.NewWriter(w)
	defer packed.Close()
	_ = json.NewEncoder(packed).Encode(loadProducts())
}

func main() {
	http.HandleFunc("/search", search)
	http.HandleFunc("/export", export)
	server := httptest.NewServer(http.DefaultServeMux)
	defer server.Close()
	if err := pprof.StartCPUProfile(os.Stdout); err != nil {
		log.Fatal(err)
	}
	defer pprof.StopCPUProfile()
	for count, end := 0, time.Now().Add(5*time.Second); time.Now().Before(end); count++ {
		response, err := http.Get(server.URL + []string{"/search", "/export"}[count%2])
		if err != nil {
			log.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
}
