// Command catalog is slower in every version after 1.4.0. The line is marked.
package main

import (
	"fmt"
	"html/template"
	"net/http"
	"os"
	"regexp"
	"sort"
	"strings"

	"example.com/shop/internal/obs"
)

type Product struct {
	Name, Slug string
	Score      int
}

var (
	products []Product
	page     = template.Must(template.New("p").Parse(`{{range .}}<a href="/p/{{.Slug}}">{{.Name}}</a>{{end}}`))
	nonWord  = regexp.MustCompile(`[^a-z0-9]+`)
	v2       = os.Getenv("VERSION") != "1.4.0"
)

func slugify(s string) string {
	re := nonWord
	if v2 {
		re = regexp.MustCompile(`[^\p{Ll}0-9]+`) // incident: release
	}
	return re.ReplaceAllString(strings.ToLower(s), "-")
}

func rank(q string) []Product {
	var out []Product
	for _, p := range products {
		p.Score = strings.Count(strings.ToLower(p.Name), q)
		out = append(out, p)
	}
	sort.SliceStable(out, func(i, j int) bool { return out[i].Score > out[j].Score })
	return out[:100]
}

func handleSearch(w http.ResponseWriter, r *http.Request) {
	hits := rank("7")
	for i := range hits {
		hits[i].Slug = slugify(hits[i].Name)
	}
	page.Execute(w, hits)
}

func handleList(w http.ResponseWriter, r *http.Request) { page.Execute(w, products[:400]) }

func main() {
	for i := 0; i < 3000; i++ {
		products = append(products, Product{Name: fmt.Sprintf("Blue Widget No. %d", i*7919%10007), Slug: "w"})
	}
	r := obs.Start("catalog")
	r.Get("/search", handleSearch)
	r.Get("/list", handleList)
	obs.Serve(r)
}
