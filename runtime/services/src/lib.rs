//! Startup code that the example services share.

use seedlog_runtime::args::ProcessorArgs;
use seedlog_runtime::{Brokers, Config};

/// Calls [`ProcessorArgs::connect`], and prints the address of any brokers that it started.
pub async fn connect(args: &ProcessorArgs) -> Result<(Option<Brokers>, Config), String> {
    let (brokers, config) = args.connect().await?;
    if let Some(brokers) = &brokers {
        println!("bootstrap: {}", brokers.bootstrap());
    }
    Ok((brokers, config))
}
