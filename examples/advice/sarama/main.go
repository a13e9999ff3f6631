// Copies orders to invoices, with the default of acks.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
)

type billing struct{ producer sarama.SyncProducer }

func (billing) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (billing) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (b billing) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	for order := range claim.Messages() {
		_, _, err := b.producer.SendMessage(&sarama.ProducerMessage{
			Topic: "invoices",
			Key:   sarama.ByteEncoder(order.Key),
			Value: sarama.ByteEncoder(order.Value),
		})
		check(err)
		session.MarkMessage(order, "")
	}
	return nil
}

func main() {
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Producer.Return.Successes = true
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(err)
	group, err := sarama.NewConsumerGroup(brokers, "shop", config)
	check(err)
	for {
		check(group.Consume(context.Background(), []string{"orders"}, billing{producer}))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
