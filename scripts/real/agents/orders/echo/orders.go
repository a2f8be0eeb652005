// The order service on Echo, with a pool of workers. ../../README.md describes its endpoints and incidents.
package main

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/grafana/pyroscope-go"
	"github.com/labstack/echo/v4"
)

type order struct {
	Product string
	Cents   int
}

var (
	audits        = make(chan []order, 1000)
	forgetsCancel atomic.Bool
)

// Two workers are busy for three quarters of the time under the usual load.
func archiveAudits() {
	for orders := range audits {
		archive := gzip.NewWriter(io.Discard)
		json.NewEncoder(archive).Encode(orders)
		archive.Close()
		time.Sleep(100 * time.Millisecond)
	}
}

func renewLease(lease context.Context) {
	for {
		select {
		case <-lease.Done():
			return
		case <-time.After(time.Hour):
		}
	}
}

func findOrders(request echo.Context) (orders []order) {
	customer, _ := strconv.Atoi(request.Param("customer"))
	for id := customer; id < 20000; id += 20 {
		orders = append(orders, order{fmt.Sprint("product-", id%37), 100 + id%900})
	}
	audits <- orders
	return orders
}

func listOrders(request echo.Context) error {
	return request.JSON(http.StatusOK, findOrders(request))
}

func writeInvoice(request echo.Context) error {
	lease := request.Request().Context()
	if forgetsCancel.Load() {
		lease = context.WithoutCancel(lease)
	}
	go renewLease(lease)
	return request.XML(http.StatusOK, findOrders(request))
}

func sumByProduct(request echo.Context) error {
	sums := map[string]int{}
	for _, order := range findOrders(request) {
		sums[order.Product] += order.Cents
	}
	return request.JSON(http.StatusOK, sums)
}

func main() {
	runtime.SetBlockProfileRate(10000)
	_, err := pyroscope.Start(pyroscope.Config{
		ApplicationName: os.Getenv("SERVICE"),
		ServerAddress:   os.Getenv("SERVER"),
		Tags:            map[string]string{"pod": os.Getenv("POD"), "version": os.Getenv("VERSION")},
		UploadRate:      30 * time.Second,
		ProfileTypes:    append(pyroscope.DefaultProfileTypes, pyroscope.ProfileGoroutines, pyroscope.ProfileBlockDuration),
	})
	if err != nil {
		panic(err)
	}
	go archiveAudits()
	go archiveAudits()

	server := echo.New()
	server.GET("/orders/:customer", listOrders)
	server.GET("/invoice/:customer", writeInvoice)
	server.GET("/products/:customer", sumByProduct)
	server.POST("/detach", func(echo.Context) error {
		forgetsCancel.Store(true)
		return nil
	})
	panic(server.Start("127.0.0.1:" + os.Getenv("PORT")))
}
