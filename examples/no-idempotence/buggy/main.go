// Sends at most one notification for each alert. It commits first, and sends only if the commit
// succeeded, so a crash can drop a notification but cannot repeat one.
//
// Bug: the producer is not idempotent, so a retry after a lost response writes the records again.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("notifier"),
		kgo.ConsumeTopics("alerts"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DisableAutoCommit(),
		// An expired member must not rejoin between a poll and its commit, so that commit fails.
		kgo.BlockRebalanceOnPoll(),
		kgo.DefaultProduceTopic("notifications"),
		kgo.DisableIdempotentWrite(),
	)
	check(err)
	ctx := context.Background()
	for {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		alerts := fetches.Records()
		check(client.CommitRecords(ctx, alerts...))
		client.AllowRebalance()

		var notifications []*kgo.Record
		for _, alert := range alerts {
			if len(alert.Value) > 100_000 {
				log.Printf("skipped the record at offset %d", alert.Offset)
				continue
			}
			notifications = append(notifications, kgo.KeySliceRecord(alert.Key, alert.Value))
		}
		check(client.ProduceSync(ctx, notifications...).FirstErr())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
