//! The `seedlog` command line. Only the `cli` feature compiles this module.

mod client_settings;
mod console;
mod consume;
mod control;
mod error;
mod identity;
mod line;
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

const COMPLETIONS_HELP: &str = "\
To enable completions in the current Bash session:

    source <(seedlog completions bash)";

#[derive(Parser)]
#[command(
    name = "seedlog",
    about = "A Kafka-compatible cluster, its clients and its tools",
    version
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// How the log on stderr is written: text or json, and from which level on: warn, info or debug
    /// (`json,info`; also by SEEDLOG_LOG).
    #[arg(long, global = true, value_name = "FORM,LEVEL")]
    log: Option<Log>,
}

#[derive(Subcommand)]
enum Command {
    /// Runs a cluster; takes commands on its input (try `help`).
    #[command(after_long_help = settings_help())]
    Up(up::UpArgs),
    /// Runs one controller as a process of its own.
    Controller(process::ControllerArgs),
    /// Runs one broker as a process of its own.
    Broker(process::BrokerArgs),
    /// Takes records over HTTP and sends them (a process of `up --services`).
    Producer(service::ProducerArgs),
    /// Reads a topic in a group and gives its records over HTTP (a process of `up --services`).
    Consumer(service::ConsumerArgs),
    /// Sends each line of its input as a record.
    Produce(produce::ProduceArgs),
    /// Prints the records of a topic.
    Consume(consume::ConsumeArgs),
    /// Makes, shows, changes and deletes topics.
    Topic(tools::TopicArgs),
    /// Shows groups and how far they are behind, resets their offsets, deletes them.
    Group(tools::GroupArgs),
    /// Shows transactions, and aborts one that hangs.
    Txn(tools::TxnArgs),
    /// Gives words to the console of a cluster that runs (`seedlog up`).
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
