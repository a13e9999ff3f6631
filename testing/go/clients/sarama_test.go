package clients

import (
	"testing"
	"time"

	"github.com/IBM/sarama"
)

func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	// The default of three retries ends before a crashed leader is replaced.
	config.Producer.Retry.Max = 200
	config.Consumer.Retry.Backoff = 200 * time.Millisecond
	config.Consumer.Group.Rebalance.Retry.Backoff = 200 * time.Millisecond
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = 100 * time.Millisecond
	return config
}

func (*reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *reader) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	for message := range c.Messages() {
		r.read(message.Partition, message.Offset, message.Value)
		s.MarkMessage(message, "")
	}
	return nil
}

func TestSaramaKeepsWorking(t *testing.T) {
	t.Parallel()
	cluster, r := newCluster(t), &reader{t: t}
	var producers []sarama.SyncProducer
	for _, codec := range []sarama.CompressionCodec{
		sarama.CompressionGZIP, sarama.CompressionSnappy,
		sarama.CompressionLZ4, sarama.CompressionZSTD,
	} {
		config := saramaConfig()
		config.Producer.Compression = codec
		producer, err := sarama.NewSyncProducer(cluster.Bootstrap, config)
		must(t, err)
		defer producer.Close()
		producers = append(producers, producer)
	}
	group, err := sarama.NewConsumerGroup(cluster.Bootstrap, "billing", saramaConfig())
	must(t, err)
	done := make(chan struct{})
	t.Cleanup(func() { <-done; group.Close() })
	go func() {
		defer close(done)
		// Consume returns at each rebalance, and when the coordinator is unavailable.
		for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
			if err := group.Consume(t.Context(), []string{"orders"}, r); err != nil {
				t.Log(err)
			}
		}
	}()
	runFaults(t, cluster, r, func(p int32, value []byte) error {
		_, _, err := producers[p].SendMessage(&sarama.ProducerMessage{
			Topic: "orders", Partition: p, Value: sarama.ByteEncoder(value),
		})
		return err
	})
}
