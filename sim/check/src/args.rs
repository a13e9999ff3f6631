//! The options of `sim check`. The doc comments are the text of `--help`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;
use seedlog::time::Duration;
use seedlog_cluster::scenario::Client;
use seedlog_commands::command::cli::duration;

#[derive(Args, Debug)]
pub struct CheckArgs {
    /// The configuration files, `-` for standard input, or the directory of a repository.
    #[arg(required = true, value_name = "PATH")]
    pub files: Vec<PathBuf>,
    /// Fail if a bound is exceeded, such as `lost=0`, `skipped=0`, `duplicated=0` or `blocked=60s`.
    ///
    /// `lost` counts records that the brokers lose, and `skipped` those that consumers never
    /// process. `sim script` lists all claims.
    #[arg(long, value_name = "CLAIM=BOUND", value_delimiter = ',')]
    pub claim: Vec<String>,
    /// State what a line means in production, as an undecided result prints it. Can be repeated.
    ///
    /// For example, `app.js:12:acks=all` or `tool.yml:no-effect`. The comment `seedlog: assume
    /// acks=all` above a line has the same effect. The report lists the assumptions.
    #[arg(long, value_name = "FILE:LINE:SETTING=VALUE")]
    pub assume: Vec<String>,
    /// Let claims hold although these keys are not read or not simulated.
    ///
    /// `*` matches any text, and `shop.kafka` matches every key below it. A key that decides a
    /// claim, such as `acks`, is matched only by its exact name.
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    pub ignore_key: Vec<String>,
    /// Skip the paths in a directory that match a pattern, as in .gitignore. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<String>,
    /// Also check the brokers in a directory that appear to be for development.
    #[arg(long)]
    pub include_dev: bool,
    /// Do not run `kustomize` and `helm` on the overlays and charts of a directory.
    #[arg(long)]
    pub no_render: bool,
    /// Print every finding and place, with the settings, the assumptions and the runs.
    #[arg(short, long)]
    pub verbose: bool,
    /// Check only this application of a directory, and print its full report. Can be repeated.
    #[arg(long, value_name = "NAME")]
    pub application: Vec<String>,
    /// Activate profiles of Spring or Quarkus, or environments of Micronaut or .NET.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub profile: Vec<String>,
    /// Set an environment variable of the application. Those of your shell are not read.
    #[arg(long, value_name = "NAME=VALUE")]
    pub var: Vec<String>,
    /// The client library [default: librdkafka if a file has its settings, otherwise java].
    ///
    /// It selects that library's defaults. Settings that your code computes are not read; use
    /// `sim test` for those.
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(Client::NAMES))]
    pub client: Option<String>,
    /// Check only these topics [default: one topic for each distinct configuration].
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub topic: Vec<String>,
    /// The time that a slow consumer needs for one record.
    #[arg(long, value_name = "TIME", default_value = "200ms", value_parser = duration)]
    pub processing_time: Duration,
    /// Simulate consumers that pass records to this many threads, and keep polling meanwhile.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub workers: Option<u16>,
    /// The number of seeds for each failure. Fixes are verified with at least twice as many.
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub seeds: u64,
    /// Print the report as one JSON object.
    #[arg(long)]
    pub json: bool,
    /// Write a JUnit XML report.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write the report as a self-contained HTML page.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Write the findings as SARIF 2.1.0, for code review.
    #[arg(long, value_name = "FILE")]
    pub sarif: Option<PathBuf>,
    /// Save the scenario of each failure in a directory. If the path ends in `.toml`, save only the
    /// scenario of the first finding.
    #[arg(long, value_name = "PATH")]
    pub write: Option<PathBuf>,
    /// The number of threads [default: one per core].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

impl CheckArgs {
    /// Returns whether to print the full report.
    pub fn is_full(&self) -> bool {
        self.verbose || !self.application.is_empty()
    }
}
