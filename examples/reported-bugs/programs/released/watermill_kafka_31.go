// Copies orders to invoices with a Watermill router, whose handler is slow.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
)

const timePerOrder = 500 * time.Millisecond

var (
	brokers = strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	logger  = watermill.NewStdLogger(false, false)
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	router, err := message.NewRouter(message.RouterConfig{}, logger)
	check(err)
	router.AddHandler("billing", "orders", newSubscriber(), "invoices", newPublisher(), invoice)
	check(router.Run(ctx))
}

func invoice(order *message.Message) ([]*message.Message, error) {
	time.Sleep(timePerOrder)
	return message.Messages{order.Copy()}, nil
}

func newSubscriber() message.Subscriber {
	config := kafka.DefaultSaramaSubscriberConfig()
	config.Version = sarama.V3_0_0_0 // Kafka 4 has removed requests that the default uses.
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	subscriber, err := kafka.NewSubscriber(kafka.SubscriberConfig{
		Brokers:               brokers,
		ConsumerGroup:         "billing",
		OverwriteSaramaConfig: config,
		Unmarshaler:           kafka.DefaultMarshaler{},
	}, logger)
	check(err)
	return subscriber
}

func newPublisher() message.Publisher {
	config := kafka.DefaultSaramaSyncPublisherConfig()
	config.Version = sarama.V3_0_0_0
	config.Producer.RequiredAcks = sarama.WaitForAll
	publisher, err := kafka.NewPublisher(kafka.PublisherConfig{
		Brokers:               brokers,
		OverwriteSaramaConfig: config,
		Marshaler:             kafka.DefaultMarshaler{},
	}, logger)
	check(err)
	return publisher
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
