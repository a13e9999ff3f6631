/**
 * Creates a cluster, runs `body`, and deletes the cluster. Rejects if the final verdict is not
 * "held". If `body` throws, prints the report and rethrows.
 *
 * Runs the binary that `SEEDLOG_SIM` names, or else `sim` from the PATH.
 */
export function withCluster<T>(
  options: Options,
  body: (cluster: Cluster) => T | Promise<T>,
): Promise<T>;

/** Creates a cluster, for a `beforeEach` hook. Call `close` in `afterEach`. */
export function createCluster(options?: Options): Promise<Cluster>;

export interface Options {
  /** The number of partitions of each topic to create. */
  topics?: Record<string, number>;
  /** Scenario keys to override, such as `cluster.brokers` or `claims.lost`. */
  set?: Record<string, string | number | boolean>;
  /** The text of a scenario file. The default has three brokers. */
  scenario?: string;
  /** The seed of latencies and random faults. */
  seed?: number;
  /** Commands to run before the first client connects. */
  inject?: string[];
  /** Whether a final verdict other than "held" is an error. The default is true. */
  check?: boolean;
}

/** `sim do --list` describes the commands and conditions. */
export interface Cluster {
  /** The value for `bootstrap.servers`. */
  readonly bootstrap: string;
  /** The addresses in `bootstrap`, as kafkajs takes them. */
  readonly brokers: string[];
  /** Runs an action, or adds a named fault or a rule. Returns a description of the result. */
  inject(command: string): Promise<string>;
  /** Waits until a condition is true. Rejects after `timeout` milliseconds (default: 30000). */
  wait(condition: string, timeout?: number): Promise<void>;
  /** Returns the current state. */
  state(): Promise<State>;
  /** Returns the verdict on the cluster and its clients so far. */
  report(): Promise<Report>;
  /** Deletes the cluster, and returns the final report. Rejects if the verdict is not "held". */
  close(): Promise<Report>;
}

export interface Report {
  verdict: "held" | "violated" | "undecided";
  /** The reason for an undecided verdict. */
  why: string;
  /** The report as `sim do report` prints it. */
  text: string;
  totals: Totals;
  clients: Client[];
  rules: Rule[];
}

export interface Totals {
  acknowledged: number;
  fetched: number;
  /** Acknowledged records that are missing from the log. */
  lost: number;
  /** Records that a retry wrote again. */
  duplicated: number;
  /** Records that a group passed without fetching them. */
  skipped: number;
  commits_past_fetch: number;
  open_transactions: number;
}

/** An injected rule or named fault. */
export interface Rule {
  name: string;
  command: string;
  /** The number of matching messages. */
  matched: number;
  /** How often it has taken effect. */
  fired: number;
  /** The number of messages that it holds. */
  held: number;
  /** Whether it can still fire. */
  armed: boolean;
  /** The message at which it first fired. */
  event: string | null;
  /** Why it could not take effect. */
  error: string | null;
}

/** The traffic of one `client.id`. */
export interface Client {
  id: string;
  process: string;
  connections: number;
  acknowledged: number;
  fetched: number;
}

export interface State {
  id: string;
  bootstrap: string;
  brokers: Broker[];
  controllers: { name: string; state: "active" | "standby" | "paused" | "down" }[];
  topics: Record<string, Partition[]>;
  groups: Record<string, Group>;
  transactions: Record<string, { state: string; epoch: number; coordinator: string | null }>;
  clients: Client[];
  rules: Rule[];
}

export interface Broker {
  name: string;
  address: string | null;
  state: "serving" | "fenced" | "paused" | "down";
}

export interface Partition {
  partition: number;
  leader: string | null;
  leader_epoch: number;
  replicas: string[];
  isr: string[];
  start_offset: number | null;
  high_watermark: number | null;
}

export interface Group {
  coordinator: string | null;
  generation: number | null;
  members: string[];
  /** The committed offsets, by TOPIC-PARTITION. */
  offsets: Record<string, number>;
}
