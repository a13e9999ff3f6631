// Gets a quote for each order on two goroutines, and sends the quotes of each poll together.
//
// Bug: while one worker logs, the other can add a quote, which the first then overwrites.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var pending []*kgo.Record

func handle(order *kgo.Record) {
	if len(order.Value) > 100_000 {
		log.Printf("skipped the record at offset %d", order.Offset)
		return
	}
	time.Sleep(rand.N(200 * time.Millisecond)) // Stands in for a call to the carrier.
	quote := fmt.Appendf(nil, `{"order":%s}`, order.Value)
	quotes := append(pending, kgo.KeySliceRecord(order.Key, quote))
	log.Printf("%d quotes are pending", len(quotes))
	pending = quotes
}

func main() {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("quotes"),
		kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DisableAutoCommit(),
		kgo.DefaultProduceTopic("quotes"),
	)
	check(err)
	ctx := context.Background()
	slots := make(chan struct{}, 2)
	for {
		fetches := client.PollRecords(ctx, 20)
		check(fetches.Err())
		var workers sync.WaitGroup
		for _, order := range fetches.Records() {
			slots <- struct{}{}
			workers.Go(func() {
				handle(order)
				<-slots
			})
		}
		workers.Wait()
		check(client.ProduceSync(ctx, pending...).FirstErr())
		pending = nil
		check(client.CommitUncommittedOffsets(ctx))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
