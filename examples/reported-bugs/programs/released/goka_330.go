// Copies orders to invoices with a Goka processor, whose callback fails if a price API is down.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/Shopify/sarama"
	"github.com/lovoo/goka"
	"github.com/lovoo/goka/codec"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	goka.ReplaceGlobalConfig(newConfig())
	processor, err := goka.NewProcessor(brokers, goka.DefineGroup(
		"billing",
		goka.Input("orders", &codec.Bytes{}, invoice),
		goka.Output("invoices", &codec.Bytes{}),
	))
	check(err)
	check(processor.Run(ctx))
}

func newConfig() *sarama.Config {
	config := goka.DefaultConfig()
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	// With the defaults of these two, Sarama sends requests that Kafka 4 has removed.
	config.Version = sarama.V2_6_0_0
	config.Consumer.Offsets.Retention = 24 * time.Hour
	return config
}

func invoice(ctx goka.Context, order any) {
	if err := lookUpPrices(); err != nil {
		ctx.Fail(err)
	}
	ctx.Emit("invoices", ctx.Key(), order)
}

func lookUpPrices() error {
	api := http.Client{Timeout: 10 * time.Second}
	response, err := api.Get(os.Getenv("PRICES_URL"))
	if err != nil {
		return err
	}
	if err := response.Body.Close(); err != nil {
		return err
	}
	if response.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("the price API responded with %s", response.Status)
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
