// Copies orders to invoices with franz-go, and sends a record again if its delivery times out.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.DefaultProduceTopic("invoices"),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordDeliveryTimeout(10*time.Second),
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
		for unsent := orders; len(unsent) > 0; unsent = bill(client, unsent) {
			if ctx.Err() != nil {
				return
			}
		}
		check(client.CommitRecords(context.Background(), orders...))
		client.AllowRebalance()
	}
}

// bill sends an invoice for each record, and returns those that timed out.
func bill(client *kgo.Client, records []*kgo.Record) (unsent []*kgo.Record) {
	invoices := make([]*kgo.Record, len(records))
	for i, record := range records {
		invoices[i] = kgo.KeySliceRecord(record.Key, record.Value)
	}
	for _, result := range client.ProduceSync(context.Background(), invoices...) {
		if errors.Is(result.Err, kgo.ErrRecordTimeout) {
			unsent = append(unsent, result.Record)
		} else {
			check(result.Err)
		}
	}
	return unsent
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
