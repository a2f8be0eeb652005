// A service with five kinds of request. It serves a fixed number of them, and writes a CPU profile.
// With -heap, it writes heap profiles instead: each request then leaks an entry, and fills a cache of limited size.
package main

import (
	"bytes"
	"encoding/csv"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"strings"

	"github.com/mitchellh/mapstructure"
	"github.com/pelletier/go-toml/v2"
	"github.com/shopspring/decimal"
	"github.com/yuin/goldmark"
	"golang.org/x/net/html"
)

type entry struct {
	Account string
	Amount  int
	Tags    []string
}

var (
	rules, notes, page, table string
	forms                     []map[string]any
	audit                     [][]byte
	cache                     = map[int][]byte{}
	checks                    = flag.Int("checks", 1, "how often an import checks each amount")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func readRules() {
	var out map[string]any
	must(0, toml.Unmarshal([]byte(rules), &out))
}

func bindForms() {
	var out []entry
	must(0, mapstructure.Decode(forms, &out))
}

func renderNotes() { must(0, goldmark.Convert([]byte(notes), new(bytes.Buffer))) }

func cleanPage() { must(0, html.Render(new(bytes.Buffer), must(html.Parse(strings.NewReader(page))))) }

func checkAmount(text string) {
	for range *checks {
		_ = decimal.RequireFromString(text).Div(decimal.NewFromInt(7)).StringFixed(2)
	}
}

func importRows() {
	for at, row := range must(csv.NewReader(strings.NewReader(table)).ReadAll()) {
		if at%8 == 0 {
			checkAmount(row[1])
		}
	}
}

func keepAudit() { audit = append(audit, make([]byte, 4096)) }

func fillCache(key int) { cache[key%20000] = make([]byte, 4096) }

func main() {
	mix, out := flag.String("mix", "01234", "the requests of a round"), flag.String("o", "", "the profile")
	snapshots := flag.Int("heap", 0, "the number of heap profiles")
	flag.Parse()
	for at := range 40 {
		rules += fmt.Sprintf("[account.a%d]\nlimit = %d\nowners = [\"ann\", \"bob\"]\n", at, at*50)
		notes += fmt.Sprintf("# Entry %d\n\nPaid *in full*, see [the bill](/bills/%d).\n\n", at, at)
		page += fmt.Sprintf("<div class=row><b>%d</b><a href='/e/%d'>open &amp; edit</a><p>due</div>", at, at)
		table += strings.Repeat(fmt.Sprintf("a%d,%d.25,\"rent, monthly\"\n", at, at*31), 16)
		forms = append(forms, map[string]any{"account": "cash", "amount": at, "tags": []any{"a", "b"}})
	}
	for at := range *snapshots {
		for request := range 400 {
			keepAudit()
			fillCache(at*2000 + request*5)
			fillCache(at*2000 + request*5 + 1)
		}
		renderNotes()
		runtime.GC()
		must(0, pprof.WriteHeapProfile(must(os.Create(fmt.Sprintf("%s/%03d.pb.gz", *out, at)))))
	}
	if *snapshots > 0 {
		return
	}
	for at := range 30000 {
		cache[at] = make([]byte, 32)
	}
	handlers := []func(){readRules, bindForms, renderNotes, cleanPage, importRows}
	runtime.SetCPUProfileRate(250)
	must(0, pprof.StartCPUProfile(must(os.Create(*out))))
	for range 1800 {
		for _, request := range *mix {
			handlers[request-'0']()
		}
	}
	pprof.StopCPUProfile()
}
