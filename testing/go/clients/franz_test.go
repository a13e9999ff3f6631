package clients

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"seedlog/seedlogtest"
)

func newFranz(t *testing.T, cluster *seedlogtest.Cluster, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(cluster.Bootstrap...),
		kgo.DefaultProduceTopic("orders"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RecordDeliveryTimeout(timeout),
		kgo.MetadataMinAge(100*time.Millisecond),
		kgo.FetchMaxWait(200*time.Millisecond),
	)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func TestFranzGoKeepsWorking(t *testing.T) {
	t.Parallel()
	cluster, r := newCluster(t), &reader{t: t}
	var producers []*kgo.Client
	for _, codec := range []kgo.CompressionCodec{
		kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		// The defaults are acks=all and idempotence.
		producers = append(producers, newFranz(t, cluster, kgo.ProducerBatchCompression(codec)))
	}
	consumer := newFranz(t, cluster, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.AutoCommitMarks(), kgo.AutoCommitInterval(100*time.Millisecond))
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for t.Context().Err() == nil {
			consumer.PollFetches(t.Context()).EachRecord(func(record *kgo.Record) {
				r.read(record.Partition, record.Offset, record.Value)
				consumer.MarkCommitRecords(record)
			})
		}
	}()
	runFaults(t, cluster, r, func(p int32, value []byte) error {
		record := &kgo.Record{Partition: p, Value: value}
		return producers[p].ProduceSync(t.Context(), record).FirstErr()
	})
}

func TestFranzGoCommitsAcrossACoordinatorCrash(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t, "on EndTxn name=end do crash transaction_coordinator(payments)")
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	client := newFranz(t, cluster, kgo.TransactionalID("payments"),
		kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	pay := func() error {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		if err := client.ProduceSync(ctx, kgo.StringRecord("paid")).FirstErr(); err != nil {
			return err
		}
		return client.EndTransaction(ctx, kgo.TryCommit)
	}
	// franz-go fails the commit if it picks the crashed broker for FindCoordinator twice in a row.
	// The application must then abort and try again.
	for err := pay(); err != nil; err = pay() {
		t.Logf("commit: %v; abort: %v", err, client.EndTransaction(ctx, kgo.TryAbort))
		must(t, ctx.Err())
		time.Sleep(100 * time.Millisecond)
	}
	must(t, cluster.Wait("fired(end) == 1", time.Second))
	fetches := client.PollFetches(ctx)
	must(t, fetches.Err())
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "paid" {
		t.Errorf("unexpected records: %v", records)
	}
}
