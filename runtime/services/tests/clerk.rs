//! The example `src/main.rs` from `docs/how-to/test-a-processor.md`. `tests/guide.rs` checks that
//! they match.

use std::collections::BTreeSet;

use super::seats::Clerk;
use seedlog::config::Delivery;
use seedlog_runtime::Service;

#[tokio::main]
async fn main() -> Result<(), String> {
    Service::new("clerk", Clerk { sales: "sales".into(), sold: BTreeSet::new() })
        .input("requests")
        .changelog("sold")
        .delivery(Delivery::ExactlyOnce)
        .run()
        .await
}
