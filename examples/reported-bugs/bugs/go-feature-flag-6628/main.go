// Evaluates a flag for each order. GO Feature Flag exports each evaluation to Kafka at once,
// and to a webhook in bulk.
package main

import (
	"context"
	"encoding/json"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	ffclient "github.com/thomaspoignant/go-feature-flag"
	"github.com/thomaspoignant/go-feature-flag/exporter/kafkaexporter"
	"github.com/thomaspoignant/go-feature-flag/exporter/webhookexporter"
	"github.com/thomaspoignant/go-feature-flag/modules/core/ffcontext"
	"github.com/thomaspoignant/go-feature-flag/retriever/fileretriever"
)

const (
	cleanInterval = 10 * time.Second
	flushInterval = 20 * time.Second
	// The library does not confirm an export, so an order is committed only after two flushes.
	commitDelay = 2*flushInterval + 5*time.Second
)

type handler struct{ flags *ffclient.GoFeatureFlag }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	for message := range claim.Messages() {
		var order struct{ ID string }
		if json.Unmarshal(message.Value, &order) == nil && order.ID != "" {
			subject := ffcontext.NewEvaluationContext(order.ID)
			_, err := h.flags.BoolVariation("discount", subject, false)
			check(err)
		}
		time.AfterFunc(commitDelay, func() { session.MarkMessage(message, "") })
	}
	return nil
}

func kafkaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	return config
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	live := &kafkaexporter.Exporter{Settings: kafkaexporter.Settings{
		Topic: "evaluations", Addresses: brokers, Config: kafkaConfig(),
	}}
	bulk := &webhookexporter.Exporter{EndpointURL: os.Getenv("ANALYTICS_URL") + "/events"}
	flags, err := ffclient.New(ffclient.Config{
		LeveledLogger:              slog.Default(),
		Retriever:                  &fileretriever.Retriever{Path: "flags.yaml"},
		ExporterCleanQueueInterval: cleanInterval,
		DataExporters: []ffclient.DataExporter{
			{Exporter: live},
			{Exporter: bulk, FlushInterval: flushInterval},
		},
	})
	check(err)
	defer flags.Close()
	group, err := sarama.NewConsumerGroup(brokers, "billing", kafkaConfig())
	check(err)
	defer group.Close()
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{"orders"}, handler{flags}); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
