// Package seedlogtest gives each test a simulated Kafka cluster that fails on command.
//
// It runs the binary that SEEDLOG_SIM names, or else sim from the PATH. `sim do --list` describes
// the commands and conditions.
package seedlogtest

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Options describes a cluster. The zero value is three brokers without topics.
type Options struct {
	// Topics has the number of partitions of each topic to create.
	Topics map[string]int `json:"topics,omitempty"`
	// Set overrides scenario keys, such as "cluster.brokers" or "claims.lost".
	Set map[string]any `json:"set,omitempty"`
	// Scenario is the text of a scenario file.
	Scenario string `json:"scenario,omitempty"`
	// Seed is the seed of latencies and random faults. Zero keeps the scenario's seed.
	Seed uint64 `json:"seed,omitempty"`
	// Inject has the commands to run before the first client connects.
	Inject []string `json:"inject,omitempty"`
	// SkipCheck lets the test pass even if the final verdict is not "held".
	SkipCheck bool `json:"-"`
}

// Cluster is the cluster of one test. It is safe for concurrent use.
type Cluster struct {
	// Bootstrap has the addresses of the brokers.
	Bootstrap []string
	url       string
}

// New creates a cluster, and deletes it when the test ends. The test then fails if the verdict is
// not "held". A test that has already failed logs the report.
func New(t testing.TB, options Options) *Cluster {
	t.Helper()
	server, err := sharedServer()
	if err != nil {
		t.Fatalf("seedlogtest: %v", err)
	}
	var created struct{ ID, Bootstrap string }
	if err := call("POST", server.url+"/clusters", options, &created); err != nil {
		t.Fatalf("seedlogtest: %v", err)
	}
	url := server.url + "/clusters/" + created.ID
	t.Cleanup(func() {
		t.Helper()
		var report Report
		switch err := call("DELETE", url, nil, &report); {
		case err != nil:
			t.Errorf("seedlogtest: %v", err)
		case t.Failed():
			t.Logf("seedlogtest: the report of the cluster:\n%s", report.Text)
		case report.Verdict != "held" && !options.SkipCheck && !t.Skipped():
			t.Errorf("seedlogtest: the verdict is %s:\n%s", report.Verdict, report.Text)
		}
	})
	return &Cluster{strings.Split(created.Bootstrap, ","), url}
}

// Inject runs an action, or adds a named fault or a rule. It returns the server's description of
// the result.
func (c *Cluster) Inject(command string) (string, error) {
	var response struct{ Result string }
	err := call("POST", c.url+"/inject", map[string]string{"command": command}, &response)
	return response.Result, err
}

// Wait blocks until a condition is true. It returns an error if the timeout expires first.
func (c *Cluster) Wait(condition string, timeout time.Duration) error {
	return call("POST", c.url+"/wait", map[string]string{
		"condition": condition,
		"timeout":   fmt.Sprintf("%dms", timeout.Milliseconds()),
	}, &struct{}{})
}

// State returns the current state.
func (c *Cluster) State() (State, error) {
	var state State
	err := call("GET", c.url, nil, &state)
	return state, err
}

// Report returns the verdict on the cluster and its clients so far.
func (c *Cluster) Report() (Report, error) {
	var report Report
	err := call("GET", c.url+"/report", nil, &report)
	return report, err
}
