// The order service in Go, with database/sql and SQLite. ../../README.md describes its endpoints and incidents.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"runtime"
	"time"

	"github.com/grafana/pyroscope-go"
	_ "modernc.org/sqlite"
)

const connections = 4

const schema = `
	CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER, product TEXT, cents INTEGER);
	CREATE INDEX by_customer ON orders (customer);
	WITH RECURSIVE ids(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id < 9999)
	INSERT INTO orders SELECT id, id % 20, 'product-' || (id % 37), 100 + id % 900 FROM ids`

type order struct {
	ID      int
	Product string
	Cents   int
}

var (
	database *sql.DB
	level    slog.LevelVar
	logger   = slog.New(slog.NewJSONHandler(os.Stdout, &slog.HandlerOptions{Level: &level, AddSource: true}))
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func findOrders(request *http.Request) (orders []order) {
	rows, err := database.QueryContext(request.Context(), "SELECT id, product, cents FROM orders WHERE customer = ?", request.PathValue("customer"))
	check(err)
	defer rows.Close()
	for rows.Next() {
		var found order
		check(rows.Scan(&found.ID, &found.Product, &found.Cents))
		orders = append(orders, found)
	}
	check(rows.Err())
	return orders
}

func listOrders(response http.ResponseWriter, request *http.Request) {
	orders := findOrders(request)
	for _, order := range orders {
		logger.Debug("listing", "order", order, "headers", request.Header)
	}
	check(json.NewEncoder(response).Encode(orders))
}

func writeInvoice(response http.ResponseWriter, request *http.Request) {
	for _, order := range findOrders(request) {
		logger.Debug("billing", "order", order, "headers", request.Header)
		fmt.Fprintf(response, "%-20s %8.2f\n", order.Product, float64(order.Cents)/100)
	}
}

func sumByProduct(response http.ResponseWriter, request *http.Request) {
	sums := map[string]int{}
	for _, order := range findOrders(request) {
		logger.Debug("adding", "order", order, "headers", request.Header)
		sums[order.Product] += order.Cents
	}
	check(json.NewEncoder(response).Encode(sums))
}

// exportOrders keeps its connection while a slow recipient reads the export.
func exportOrders() {
	connection, err := database.Conn(context.Background())
	check(err)
	defer connection.Close()
	time.Sleep(500 * time.Millisecond)
}

func startExport(http.ResponseWriter, *http.Request) {
	for range connections {
		go func() {
			for {
				exportOrders()
			}
		}()
	}
}

func startProfiler() {
	runtime.SetMutexProfileFraction(5)
	runtime.SetBlockProfileRate(10000)
	_, err := pyroscope.Start(pyroscope.Config{
		ApplicationName: os.Getenv("SERVICE"),
		ServerAddress:   os.Getenv("SERVER"),
		Tags:            map[string]string{"pod": os.Getenv("POD"), "version": os.Getenv("VERSION")},
		UploadRate:      30 * time.Second, // Fewer uploads keep the recording small.
		ProfileTypes:    append(pyroscope.DefaultProfileTypes, pyroscope.ProfileMutexDuration, pyroscope.ProfileBlockDuration, pyroscope.ProfileGoroutines),
	})
	check(err)
}

func main() {
	startProfiler()
	var err error
	database, err = sql.Open("sqlite", os.Getenv("DATABASE"))
	check(err)
	database.SetMaxOpenConns(connections)
	database.SetMaxIdleConns(connections)
	_, err = database.Exec(schema)
	check(err)

	http.HandleFunc("GET /orders/{customer}", listOrders)
	http.HandleFunc("GET /invoice/{customer}", writeInvoice)
	http.HandleFunc("GET /products/{customer}", sumByProduct)
	http.HandleFunc("POST /debug", func(http.ResponseWriter, *http.Request) { level.Set(slog.LevelDebug) })
	http.HandleFunc("POST /export", startExport)
	panic(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
