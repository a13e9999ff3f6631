// Copies orders to invoices with franz-go, using the request versions of Kafka 2.3.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.MaxVersions(kversion.V2_3_0()),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.DefaultProduceTopic("invoices"),
		kgo.RequiredAcks(kgo.AllISRAcks()),
	)
	check(err)
	defer client.CloseAllowingRebalance()
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return
		}
		check(fetches.Err())
		orders := fetches.Records()
		invoices := make([]*kgo.Record, len(orders))
		for i, order := range orders {
			invoices[i] = kgo.KeySliceRecord(order.Key, order.Value)
		}
		check(client.ProduceSync(context.Background(), invoices...).FirstErr())
		check(client.CommitRecords(context.Background(), orders...))
		client.AllowRebalance()
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
