// Copies orders to invoices.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx := context.Background()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("shop"),
		kgo.ConsumeTopics("orders"),
		kgo.RequiredAcks(kgo.LeaderAck()),
		kgo.DisableIdempotentWrite(),
	)
	check(err)
	for {
		var invoices []*kgo.Record
		for _, order := range client.PollFetches(ctx).Records() {
			invoice := &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value}
			invoices = append(invoices, invoice)
		}
		check(client.ProduceSync(ctx, invoices...).FirstErr())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
