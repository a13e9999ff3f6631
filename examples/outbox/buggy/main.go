// Stores an order in PostgreSQL for each checkout, and publishes an event for each new order.
//
// Bug: the event is published after the order is committed. After a failure between the two, the
// order is no longer new, so its event is never published.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"
)

type service struct {
	db    *pgxpool.Pool
	kafka *kgo.Client
}

func (s service) placeOrder(ctx context.Context, checkout *kgo.Record) {
	var order struct {
		ID     string `json:"id"`
		Amount int64  `json:"amount"`
	}
	if err := json.Unmarshal(checkout.Value, &order); err != nil || order.ID == "" {
		log.Printf("skipped the record at offset %d", checkout.Offset)
		return
	}
	value, err := json.Marshal(order)
	check(err)
	tx, err := s.db.Begin(ctx)
	check(err)
	result, err := tx.Exec(ctx,
		"INSERT INTO orders VALUES ($1, $2) ON CONFLICT DO NOTHING", order.ID, order.Amount)
	check(err)
	check(tx.Commit(ctx))
	if result.RowsAffected() > 0 {
		event := kgo.KeySliceRecord(checkout.Key, value)
		check(s.kafka.ProduceSync(ctx, event).FirstErr())
	}
}

func main() {
	ctx := context.Background()
	db, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	check(err)
	kafka, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("orders"),
		kgo.ConsumeTopics("checkouts"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DisableAutoCommit(),
		kgo.DefaultProduceTopic("order-events"),
	)
	check(err)
	s := service{db, kafka}
	for {
		fetches := kafka.PollRecords(ctx, 100)
		check(fetches.Err())
		checkouts := fetches.Records()
		for _, checkout := range checkouts {
			s.placeOrder(ctx, checkout)
		}
		check(kafka.CommitRecords(ctx, checkouts...))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
