//! The errors that a test injects, with the labels by which drivers decide to retry.

pub use seedlog_catalog::stores::{NOT_ATTEMPTED, WRITE_CONFLICT};
use seedlog_proxy::ErrorKind;

use super::bson::{Document, Value, document};

pub const NO_SUCH_TRANSACTION: &str = "251";

fn error(code: i32, name: &str, message: &str) -> Document {
    document!("code" => code, "codeName" => name, "errmsg" => message)
}

fn interruption() -> Document {
    error(11602, "InterruptedDueToReplStateChange", "operation was interrupted")
}

fn add_label(response: &mut Document, label: &str) {
    let mut labels = response.get("errorLabels").items().to_vec();
    labels.push(label.into());
    response.set("errorLabels", labels.into());
}

/// Returns the response to a command that has had no effect.
pub fn command_error(
    kind: ErrorKind,
    code: Option<&str>,
    command: &Document,
    is_change_stream: bool,
) -> Document {
    let error = if code == Some("189") {
        error(189, "PrimarySteppedDown", "Primary stepped down")
    } else if code == Some("91") {
        error(91, "ShutdownInProgress", "The server is in quiesce mode and will shut down")
    } else if kind == ErrorKind::Conflict {
        error(112, "WriteConflict", "Write conflict during plan execution")
    } else if kind == ErrorKind::ReadOnly {
        error(10107, "NotWritablePrimary", "not primary")
    } else {
        interruption()
    };
    let mut response = error.with("ok", Value::Double(0));
    let ends_transaction = matches!(command.first_name(), "commitTransaction" | "abortTransaction");
    if command.has("autocommit") && (kind == ErrorKind::Conflict || !ends_transaction) {
        add_label(&mut response, "TransientTransactionError");
    } else if command.has("txnNumber") && kind != ErrorKind::Conflict {
        add_label(&mut response, "RetryableWriteError");
    } else if is_change_stream {
        add_label(&mut response, "ResumableChangeStreamError");
    }
    response
}

/// Says in a successful response that the write may not be durable. After a commit, the driver
/// adds the label UnknownTransactionCommitResult.
pub fn add_write_concern_error(command: &Document, response: &mut Document) {
    // A write with w=1 does not wait for replication.
    if command.get("writeConcern").get("w").integer() == Some(1) {
        response.set("writeConcernError", interruption().into());
        if command.has("txnNumber") {
            add_label(response, "RetryableWriteError");
        }
    } else {
        let timeout = error(64, "WriteConcernFailed", "waiting for replication timed out");
        let timeout = timeout.with("errInfo", document!("wtimeout" => true));
        response.set("writeConcernError", timeout.into());
    }
}
