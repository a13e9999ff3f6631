// Renders a thumbnail for each upload, with up to eight goroutines per partition.
//
// Bug: each goroutine marks its message when it finishes, so the highest finished offset is
// committed while earlier messages are still in progress.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

type pool struct{ producer sarama.SyncProducer }

func (pool) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (pool) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p pool) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	var workers sync.WaitGroup
	slots := make(chan struct{}, 8)
	for message := range claim.Messages() {
		slots <- struct{}{}
		workers.Go(func() {
			p.publish(message)
			<-slots
			s.MarkMessage(message, "")
		})
	}
	workers.Wait()
	return nil
}

// publish renders the thumbnail of an upload, and describes it in a record. It skips a bad record.
func (p pool) publish(message *sarama.ConsumerMessage) {
	var upload struct{ ID string }
	if err := json.Unmarshal(message.Value, &upload); err != nil || upload.ID == "" {
		log.Printf("skipped the record at offset %d", message.Offset)
		return
	}
	time.Sleep(rand.N(100 * time.Millisecond)) // Stands in for rendering.
	value := sarama.StringEncoder(fmt.Sprintf(`{"upload":%q,"width":128}`, upload.ID))
	_, _, err := p.producer.SendMessage(&sarama.ProducerMessage{Topic: "thumbnails", Value: value})
	check(err)
}

func main() {
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	config := sarama.NewConfig()
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = 250 * time.Millisecond
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(err)
	group, err := sarama.NewConsumerGroup(brokers, "thumbnails", config)
	check(err)
	for {
		check(group.Consume(context.Background(), []string{"uploads"}, pool{producer}))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
