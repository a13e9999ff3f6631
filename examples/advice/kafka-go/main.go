// Copies orders to invoices, with the default of acks.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	"github.com/segmentio/kafka-go"
)

func main() {
	ctx := context.Background()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, GroupID: "shop", Topic: "orders"})
	writer := &kafka.Writer{Addr: kafka.TCP(brokers...), Topic: "invoices", BatchSize: 1}
	for {
		order, err := reader.FetchMessage(ctx)
		check(err)
		check(writer.WriteMessages(ctx, kafka.Message{Key: order.Key, Value: order.Value}))
		check(reader.CommitMessages(ctx, order))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
