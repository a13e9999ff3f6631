//! The `seedlog` command line. Only the `cli` feature compiles this module.

mod client_settings;
mod console;
mod consume;
mod control;
mod error;
mod identity;
mod line;
mod outputs;
mod process;
mod produce;
mod service;
mod settings;
mod terminal;
mod tools;
mod up;

use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;

use self::error::Error;
use self::settings::settings_help;
use self::terminal::print;
use crate::log::{self, Log, warn};

const EXAMPLES: &str = "\
Examples:
  seedlog up                                         Start three brokers on ports 9092-9094
  echo hello | seedlog produce --topic orders        Send a record
  seedlog consume --topic orders --from-beginning    Read it back
  seedlog ctl broker stop 2                          Stop one broker

Run `seedlog <COMMAND> --help` for the options and examples of a command.";

const UP_HELP: &str = "\
Examples:
  seedlog up
  seedlog up --brokers 1 --data ./data
  seedlog up --processes --set num.partitions=6

Once all brokers are ready, the command prints `bootstrap:` and their addresses. Then type `help`
to list the console commands, or use `seedlog ctl` from another terminal. Ctrl-C stops everything.";

const TOPIC_HELP: &str = "\
Examples:
  seedlog topic create orders --partitions 6 --replication-factor 3
  seedlog topic describe orders
  seedlog topic alter orders --set retention.ms=60000";

const GROUP_HELP: &str = "\
Examples:
  seedlog group describe billing
  seedlog group reset-offsets billing --topic orders --to-earliest --execute";

const TXN_HELP: &str = "\
Examples:
  seedlog txn list --topic orders
  seedlog txn abort --topic orders --partition 0 --start-offset 42";

const COMPLETIONS_HELP: &str = "\
To enable completions in the current Bash session:

    source <(seedlog completions bash)";

#[derive(Parser)]
#[command(
    name = "seedlog",
    about = "Run a Kafka-compatible cluster, and produce to, consume from or administer any Kafka \
         cluster",
    after_help = EXAMPLES,
    version
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Format (text or json) and level (warn, info or debug) of the log on stderr, such as
    /// `json,info`. Can also be set with SEEDLOG_LOG.
    #[arg(long, global = true, value_name = "FORMAT,LEVEL")]
    log: Option<Log>,
}

#[derive(Subcommand)]
enum Command {
    /// Start a local cluster with an interactive console.
    #[command(after_help = UP_HELP)]
    #[command(after_long_help = format!("{UP_HELP}\n\n{}", settings_help()))]
    Up(up::UpArgs),
    /// Run a single controller.
    Controller(process::ControllerArgs),
    /// Run a single broker.
    Broker(process::BrokerArgs),
    /// Run an HTTP service that produces the records posted to it.
    Producer(service::ProducerArgs),
    /// Run an HTTP service that consumes a topic as a member of a consumer group.
    Consumer(service::ConsumerArgs),
    /// Send each line of stdin to a topic as a record.
    Produce(produce::ProduceArgs),
    /// Print the records of a topic.
    Consume(consume::ConsumeArgs),
    /// Create, list, describe, alter and delete topics.
    #[command(after_help = TOPIC_HELP)]
    Topic(tools::TopicArgs),
    /// List, describe and delete consumer groups, or reset their offsets.
    #[command(after_help = GROUP_HELP)]
    Group(tools::GroupArgs),
    /// List and describe transactions, or abort a hanging one.
    #[command(after_help = TXN_HELP)]
    Txn(tools::TxnArgs),
    /// Send a console command to a cluster started with `seedlog up`.
    Ctl(console::socket::CtlArgs),
    /// Print a shell completion script.
    #[command(after_help = COMPLETIONS_HELP)]
    Completions {
        /// The shell to generate the script for.
        shell: Shell,
    },
}

/// Runs the `seedlog` command with the arguments of this process.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    let result = log::open(cli.log).map_err(Error::Usage).and_then(|()| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("the tokio runtime should start");
        let result = runtime.block_on(run(cli.command));
        // A blocked read from stdin must not keep the process alive.
        runtime.shutdown_background();
        result
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(Error::Usage(message)) => {
            Cli::command().error(clap::error::ErrorKind::ValueValidation, message).exit()
        }
        Err(Error::Failed(message)) => {
            warn(message);
            ExitCode::FAILURE
        }
    }
}

async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Up(args) => up::up(args).await?,
        Command::Controller(args) => process::controller(args).await?,
        Command::Broker(args) => process::broker(args).await?,
        Command::Producer(args) => service::producer(args).await?,
        Command::Consumer(args) => service::consumer(args).await?,
        Command::Produce(args) => produce::produce(args).await?,
        Command::Consume(args) => consume::consume(args).await?,
        Command::Topic(args) => tools::topic(args).await?,
        Command::Group(args) => tools::group(args).await?,
        Command::Txn(args) => tools::txn(args).await?,
        Command::Ctl(args) => console::socket::ctl(args).await?,
        Command::Completions { shell } => print_completions(shell),
    }
    Ok(())
}

fn print_completions(shell: Shell) {
    // `generate` panics if a write fails, so it writes to a buffer and not to stdout.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "seedlog", &mut script);
    print(script);
}
