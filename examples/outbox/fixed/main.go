// Stores an order in PostgreSQL for each checkout, and publishes an event for each new order.
//
// Fix: the order's transaction also writes the event to an outbox table, and a relay publishes it.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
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
	if result.RowsAffected() > 0 {
		_, err = tx.Exec(ctx, "INSERT INTO outbox (key, value) VALUES ($1, $2)",
			string(checkout.Key), string(value))
		check(err)
	}
	check(tx.Commit(ctx))
}

// relay deletes rows only after Kafka has acknowledged them, so it may publish an event twice.
func (s service) relay(ctx context.Context) {
	for range time.Tick(50 * time.Millisecond) {
		rows, err := s.db.Query(ctx, "SELECT id, key, value FROM outbox ORDER BY id LIMIT 500")
		check(err)
		var (
			id         int64
			key, value string
			ids        []int64
			events     []*kgo.Record
		)
		_, err = pgx.ForEachRow(rows, []any{&id, &key, &value}, func() error {
			ids = append(ids, id)
			events = append(events, kgo.KeyStringRecord(key, value))
			return nil
		})
		check(err)
		if len(events) > 0 {
			check(s.kafka.ProduceSync(ctx, events...).FirstErr())
			_, err = s.db.Exec(ctx, "DELETE FROM outbox WHERE id = ANY($1)", ids)
			check(err)
		}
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
		// A retry waits for new metadata, which by default stalls the relay for up to 5 s.
		kgo.MetadataMinAge(250*time.Millisecond),
	)
	check(err)
	s := service{db, kafka}
	go s.relay(ctx)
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
