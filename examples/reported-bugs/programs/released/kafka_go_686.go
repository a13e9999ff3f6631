// Copies orders to invoices with kafka-go, passing up to 1,000 records to each WriteMessages call.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

const maxOrders = 1000

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:     brokers,
		GroupID:     "billing",
		Topic:       "orders",
		StartOffset: kafka.FirstOffset,
	})
	defer reader.Close()
	writer := kafka.NewWriter(kafka.WriterConfig{
		Brokers:      brokers,
		Topic:        "invoices",
		Balancer:     &kafka.Hash{}, // The default ignores the key.
		RequiredAcks: int(kafka.RequireAll),
	})
	defer writer.Close()
	for ctx.Err() == nil {
		orders := fetch(ctx, reader)
		if len(orders) == 0 {
			continue
		}
		invoices := make([]kafka.Message, len(orders))
		for i, order := range orders {
			invoices[i] = kafka.Message{Key: order.Key, Value: order.Value}
		}
		check(writer.WriteMessages(context.Background(), invoices...))
		check(reader.CommitMessages(context.Background(), orders...))
	}
}

// fetch collects orders, because each write waits up to a second for its batch to fill.
func fetch(ctx context.Context, reader *kafka.Reader) []kafka.Message {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	var orders []kafka.Message
	for len(orders) < maxOrders {
		order, err := reader.FetchMessage(ctx)
		if err != nil && err == ctx.Err() {
			break
		}
		check(err)
		orders = append(orders, order)
	}
	return orders
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
