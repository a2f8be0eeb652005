// A small web service that sends itself requests at a constant rate, and writes a CPU profile every 15 seconds.
// The flag -fault plants one of three common mistakes.
package main

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"html/template"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime/pprof"
	"sort"
	"strings"
	"time"
)

type book struct {
	Title string
	Pages int
}

const spacePattern = `[^\p{L}\p{N}]+`

var (
	fault  = flag.String("fault", "", "regexp, buffer or append")
	spaces = regexp.MustCompile(spacePattern)
	shelf  = template.Must(template.New("").Parse(`{{range .}}<li><a href="/{{.Title}}">{{.Title}}</a> {{.Pages}}</li>{{end}}`))
	books  []book
	kept   []byte
)

func toAnchor(title string) string {
	if *fault == "regexp" {
		return regexp.MustCompile(spacePattern).ReplaceAllString(title, "-")
	}
	return spaces.ReplaceAllString(title, "-")
}

func copyBooks() []book {
	var all []book
	if *fault != "append" {
		all = make([]book, 0, len(books))
	}
	for _, one := range books {
		all = append(all, one)
	}
	return all
}

func traceRequest(r *http.Request) {
	size := 256
	if *fault == "buffer" {
		size = 512 << 10
	}
	kept = make([]byte, size)
	copy(kept, r.URL.Path)
}

func showShelf(w http.ResponseWriter, _ *http.Request) { shelf.Execute(w, books[:30]) }

func findBooks(w http.ResponseWriter, _ *http.Request) {
	found := copyBooks()[:250]
	sort.Slice(found, func(a, b int) bool { return strings.ToLower(found[a].Title) < strings.ToLower(found[b].Title) })
	for _, one := range found[:8] {
		fmt.Fprintln(w, toAnchor(one.Title))
	}
}

func exportBooks(w http.ResponseWriter, r *http.Request) {
	traceRequest(r)
	text, _ := json.Marshal(books[:300])
	var again []book
	json.Unmarshal(text, &again)
	fmt.Fprintf(w, "%x", sha256.Sum256(text))
}

func main() {
	out, profiles := flag.String("o", "", "the folder of the profiles"), flag.Int("n", 1, "their number")
	flag.Parse()
	for at := range 4000 {
		books = append(books, book{fmt.Sprintf("The %d Lives of Reader %d", at*7919%1000, at), at})
	}
	routes := http.NewServeMux()
	routes.HandleFunc("/shelf", showShelf)
	routes.HandleFunc("/find", findBooks)
	routes.HandleFunc("/export", exportBooks)
	ticks := time.Tick(125 * time.Millisecond)
	for at := range *profiles {
		file, _ := os.Create(fmt.Sprintf("%s/%03d.pb.gz", *out, at))
		pprof.StartCPUProfile(file)
		for range 120 {
			<-ticks
			for _, path := range []string{"/shelf", "/find", "/export"} {
				routes.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", path, nil))
			}
		}
		pprof.StopCPUProfile()
		file.Close()
	}
}
