package seedlogtest

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

var orders = map[string]int{"orders": 2}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%q is missing from: %v", want, got)
	}
}

func TestInjectWaitStateAndReport(t *testing.T) {
	t.Parallel()
	cluster := New(t, Options{Topics: orders, Set: map[string]any{"cluster.brokers": 4}, Seed: 7})
	before, err := cluster.State()
	must(t, err)
	leader := before.Topics["orders"][0].Leader
	_, err = cluster.Inject("leader-election topic=orders partition=0")
	must(t, err)
	must(t, cluster.Wait("leader(orders-0) != "+leader, 10*time.Second))
	must(t, cluster.Wait("serving(b4)", 10*time.Second))
	report, err := cluster.Report()
	must(t, err)
	if report.Verdict != "held" || len(report.Rules) != 1 || report.Rules[0].Fired != 1 {
		t.Errorf("unexpected report: %+v", report)
	}
}

func TestErrorsHaveTheServersMessage(t *testing.T) {
	t.Parallel()
	cluster := New(t, Options{})
	_, err := cluster.Inject("explode b1")
	contains(t, err, "explode")
	contains(t, cluster.Wait("down(b1)", 50*time.Millisecond), "did not become true within 50ms")
}

func TestClustersAreIndependentAndEndWithTheirTests(t *testing.T) {
	first := New(t, Options{})
	var second *Cluster
	t.Run("second", func(t *testing.T) {
		second = New(t, Options{Scenario: "[cluster]\nbrokers = 4", Inject: []string{"crash b1"}})
		must(t, second.Wait("down(b1)", time.Second))
		must(t, second.Wait("up(b4)", time.Second))
		must(t, first.Wait("up(b1)", time.Second))
	})
	_, err := second.State()
	contains(t, err, "there is no cluster")
	connection, err := net.Dial("tcp", first.Bootstrap[0])
	must(t, err)
	connection.Close()
}

func TestAnUnusableBinaryNamesTheFix(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for _, binary := range []string{"", "/usr/bin/false"} {
		t.Setenv("SEEDLOG_SIM", binary)
		_, err := startServer()
		contains(t, err, "set SEEDLOG_SIM to seedlog's sim binary, or put sim on the PATH")
	}
}

// recorder is a test whose failure does not fail the real test.
type recorder struct {
	testing.TB
	cleanup func()
	failed  bool
	output  string
}

func (r *recorder) Cleanup(f func())                { r.cleanup = f }
func (r *recorder) Failed() bool                    { return r.failed }
func (r *recorder) Logf(format string, args ...any) { r.output += fmt.Sprintf(format, args...) }
func (r *recorder) Errorf(format string, args ...any) {
	r.failed = true
	r.Logf(format, args...)
}

func TestTheEndOfATest(t *testing.T) {
	unfired := []string{"on Produce name=unused close"}
	for name, c := range map[string]struct {
		options                   Options
		failedBefore, failedAfter bool
	}{
		"an unfired rule fails it": {Options{Inject: unfired}, false, true},
		"SkipCheck lets it pass":   {Options{Inject: unfired, SkipCheck: true}, false, false},
		"a failure has the report": {Options{Inject: unfired, SkipCheck: true}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			test := &recorder{TB: t, failed: c.failedBefore}
			New(test, c.options)
			test.cleanup()
			hasReport := strings.Contains(test.output, "unused")
			if test.failed != c.failedAfter || hasReport != c.failedAfter {
				t.Errorf("failed: %v, output: %q", test.failed, test.output)
			}
		})
	}
}
