package seedlogtest

// Report is the verdict on a cluster and its clients.
type Report struct {
	Verdict string // "held", "violated" or "undecided"
	Why     string // the reason for an undecided verdict
	Text    string // the report as `sim do report` prints it
	Totals  Totals
	Clients []Client
	Rules   []Rule
}

// Totals counts what the traffic of all clients shows.
type Totals struct {
	Acknowledged     int
	Fetched          int
	Lost             int // acknowledged records that are missing from the log
	Duplicated       int // records that a retry wrote again
	Skipped          int // records that a group passed without fetching them
	CommitsPastFetch int `json:"commits_past_fetch"`
	OpenTransactions int `json:"open_transactions"`
}

// Rule is an injected rule or named fault.
type Rule struct {
	Name    string
	Command string
	Matched int    // the number of matching messages
	Fired   int    // how often it has taken effect
	Held    int    // the number of messages that it holds
	Armed   bool   // whether it can still fire
	Event   string // the message at which it first fired
	Error   string // why it could not take effect
}

// Client is the traffic of one client.id.
type Client struct {
	ID, Process                        string
	Connections, Acknowledged, Fetched int
}

// State is the current state of a cluster. A value that is not known is zero.
type State struct {
	Brokers      []Node
	Controllers  []Node
	Topics       map[string][]Partition
	Groups       map[string]Group
	Transactions map[string]Transaction
	Clients      []Client
	Rules        []Rule
}

// Node is a broker or a controller.
type Node struct {
	Name    string
	Address string // only for a broker
	State   string // "serving" or "fenced"; "active" or "standby"; "paused" or "down"
}

// Partition is the state of one partition.
type Partition struct {
	Partition     int
	Leader        string
	LeaderEpoch   int `json:"leader_epoch"`
	Replicas, ISR []string
	StartOffset   int64 `json:"start_offset"`
	HighWatermark int64 `json:"high_watermark"`
}

// Group is the state of a consumer group.
type Group struct {
	Coordinator string
	Generation  int
	Members     []string
	Offsets     map[string]int64 // the committed offsets, by TOPIC-PARTITION
}

// Transaction is the state of a transactional ID.
type Transaction struct {
	State       string
	Epoch       int
	Coordinator string
}
