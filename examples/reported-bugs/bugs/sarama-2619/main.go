// Copies orders to invoices with Sarama's AsyncProducer, which is limited to one open request.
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

const maxPending = 500

// A delivery is an order whose invoice the producer has accepted.
type delivery struct {
	order   *sarama.ConsumerMessage
	written chan struct{}
}

type biller struct{ producer sarama.AsyncProducer }

func (biller) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (biller) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim marks the orders in sequence, each after its invoice is written.
func (b biller) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	pending := make(chan delivery, maxPending)
	go b.send(session.Context(), claim, pending)
	for next := range pending {
		<-next.written
		session.MarkMessage(next.order, "")
	}
	return nil
}

func (b biller) send(ctx context.Context, claim sarama.ConsumerGroupClaim, out chan<- delivery) {
	defer close(out)
	for order := range claim.Messages() {
		if ctx.Err() != nil {
			return
		}
		written := make(chan struct{})
		b.producer.Input() <- &sarama.ProducerMessage{
			Topic:    "invoices",
			Key:      sarama.ByteEncoder(order.Key),
			Value:    sarama.ByteEncoder(order.Value),
			Metadata: written,
		}
		out <- delivery{order, written}
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	config := sarama.NewConfig()
	config.Version = sarama.V2_7_0_0
	config.ChannelBufferSize = 10
	config.Net.MaxOpenRequests = 1
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Retry.Max = 100_000 // Later records would pass one that is given up.
	config.Producer.Return.Successes = true
	producer, err := sarama.NewAsyncProducer(brokers, config)
	check(err)
	defer producer.Close()
	go func() {
		for invoice := range producer.Successes() {
			close(invoice.Metadata.(chan struct{}))
		}
	}()
	go func() {
		for failure := range producer.Errors() {
			log.Fatal(failure)
		}
	}()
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
