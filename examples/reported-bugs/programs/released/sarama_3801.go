// Copies orders to invoices in batches with Sarama, through a producer that is not idempotent.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/IBM/sarama"
)

const maxOrders = 500

type biller struct{ producer sarama.SyncProducer }

func (biller) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (biller) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (b biller) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	var invoices []*sarama.ProducerMessage
	for order := range claim.Messages() {
		if session.Context().Err() != nil {
			break
		}
		invoices = append(invoices, &sarama.ProducerMessage{
			Topic: "invoices",
			Key:   sarama.ByteEncoder(order.Key),
			Value: sarama.ByteEncoder(order.Value),
		})
		if len(invoices) < maxOrders && len(claim.Messages()) > 0 {
			continue
		}
		check(b.producer.SendMessages(invoices))
		session.MarkMessage(order, "")
		invoices = nil
	}
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Retry.Max = 1000        // Later records would pass one that is given up.
	config.Producer.Return.Successes = true // SyncProducer requires it.
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(err)
	defer producer.Close()
	group, err := sarama.NewConsumerGroup(brokers, "billing", config)
	check(err)
	defer group.Close()
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{"orders"}, biller{producer}); ctx.Err() == nil {
			check(err)
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
