// Package clients tests that stock Go clients keep working while leaders and coordinators fail.
package clients

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"seedlog/seedlogtest"
)

// Each partition has a producer with another codec.
const partitions = 4

const timeout = 30 * time.Second

// Each fault waits for a request, so it can only fire during traffic.
var faults = []struct{ name, command string }{
	{"leader-election", "leader-election topic=orders partition=0 on=Produce"},
	{"leader", "on Produce topic=orders partition=0 name=leader do crash leader(orders-0)"},
	{"coordinator-move", "coordinator-move group=billing on=OffsetCommit"},
	{"group", "on OffsetCommit name=group do crash group_coordinator(billing)"},
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newCluster(t *testing.T, commands ...string) *seedlogtest.Cluster {
	return seedlogtest.New(t, seedlogtest.Options{
		Topics: map[string]int{"orders": partitions},
		Set:    map[string]any{"claims.lost": 0, "claims.skipped": 0, "claims.duplicated": 0},
		Inject: commands,
	})
}

// value returns the record that belongs at an offset. The padding makes it compressible.
func value(offset int64) []byte { return fmt.Appendf(nil, "%0200d", offset) }

// reader checks the order of the records that a consumer receives.
type reader struct {
	t    *testing.T
	next [partitions]atomic.Int64
}

// read accepts the next record of a partition, or an earlier one after a rebalance.
func (r *reader) read(partition int32, offset int64, got []byte) {
	next := &r.next[partition]
	if offset > next.Load() || string(got) != string(value(offset)) {
		r.t.Errorf("orders-%d: read %s at %d; the next is %d", partition, got, offset, next.Load())
	}
	next.CompareAndSwap(offset, offset+1)
}

// runFaults sends records during all faults, and checks that the group billing reads them.
func runFaults(
	t *testing.T, cluster *seedlogtest.Cluster, r *reader, send func(int32, []byte) error,
) {
	var sent [partitions]atomic.Int64
	var done atomic.Bool
	var producers sync.WaitGroup
	stop := func() { done.Store(true); producers.Wait() }
	defer stop()
	for p := range int32(partitions) {
		producers.Go(func() {
			for ; !done.Load(); time.Sleep(20 * time.Millisecond) {
				if err := send(p, value(sent[p].Load())); err != nil {
					t.Errorf("orders-%d: %v", p, err)
					return
				}
				sent[p].Add(1)
			}
		})
	}
	wait := func(format string, args ...any) {
		t.Helper()
		must(t, cluster.Wait(fmt.Sprintf(format, args...), timeout))
	}
	waitForCommits := func(more int64) {
		t.Helper()
		for p := range partitions {
			wait("offset(billing, orders-%d) >= %d", p, sent[p].Load()+more)
		}
	}
	waitForCommits(3)
	for _, fault := range faults {
		_, err := cluster.Inject(fault.command)
		must(t, err)
		wait("fired(%s) == 1", fault.name)
		waitForCommits(3)
		state, err := cluster.State()
		must(t, err)
		for _, broker := range state.Brokers {
			if broker.State == "down" {
				_, err := cluster.Inject("start " + broker.Name)
				must(t, err)
				wait("isr(orders-0) has %s", broker.Name)
			}
		}
	}
	wait("starts(b1) > 1 or starts(b2) > 1 or starts(b3) > 1")
	stop()
	waitForCommits(0)
	for p := range partitions {
		if read := r.next[p].Load(); read != sent[p].Load() {
			t.Errorf("orders-%d: read %d of %d records", p, read, sent[p].Load())
		}
	}
	report, err := cluster.Report()
	must(t, err)
	totals := report.Totals
	if report.Verdict != "held" || totals.Acknowledged == 0 || totals.Lost+totals.Skipped != 0 {
		t.Errorf("%s: %+v", report.Verdict, totals)
	}
}
