//! An object store with the API of Amazon S3, in the memory of the test.
//!
//! `framing` reads each `request`, and reports it as statements. `buckets` has the data and the
//! operations, `listing` the lists of keys, and `response` the XML. Objects whose keys have one
//! pattern form a table, with a row for each of their records.

mod buckets;
mod framing;
mod listing;
mod object;
mod request;
mod response;
#[cfg(test)]
mod tests;

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use seedlog_clock::Clock;
use seedlog_proxy::{Framing, lock};

use self::buckets::Buckets;
use self::framing::S3Framing;
use crate::error::StoreError;
use crate::product::{Product, Variable};
use crate::snapshot::{Reader, Snapshot};
use crate::store::{Placeholders, Store, TrialStore, own_server};

pub static S3: Product = Product {
    placeholders: &["s3", "s3-host", "s3-port"],
    variables: &[
        Variable {
            value: "{s3}",
            names: &["AWS_ENDPOINT_URL_S3", "S3_ENDPOINT", "S3_ENDPOINT_URL"],
        },
        Variable { value: "test", names: &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] },
        Variable { value: "us-east-1", names: &["AWS_REGION", "AWS_DEFAULT_REGION"] },
        Variable { value: "true", names: &["AWS_EC2_METADATA_DISABLED"] },
    ],
    removed_variables: &["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_PROFILE", "AWS_SESSION_TOKEN"],
    ..Product::new(&seedlog_catalog::stores::S3, |_| Ok(Box::new(Buckets::default())))
};

impl Store for Buckets {
    fn start_trial(&self, clock: &Clock) -> Result<Box<dyn TrialStore>, StoreError> {
        let buckets = Mutex::new(self.unchanged_copy());
        Ok(Box::new(Trial(Arc::new(S3Framing { buckets, clock: clock.clone() }))))
    }

    fn keep(&mut self, trial: Box<dyn TrialStore>) -> Result<(), StoreError> {
        *self = lock(&own_server::<Trial>(trial).0.buckets).unchanged_copy();
        Ok(())
    }
}

struct Trial(Arc<S3Framing>);

impl Reader for Trial {
    fn read(&mut self) -> Result<Option<Snapshot>, StoreError> {
        Ok(Some(Snapshot::new(lock(&self.0.buckets).changed_tables())))
    }
}

impl TrialStore for Trial {
    fn into_any(self: Box<Self>) -> Option<Box<dyn Any>> {
        Some(self)
    }

    fn framing(&self) -> Arc<dyn Framing> {
        self.0.clone()
    }

    fn read_all(&mut self) -> Result<Option<Snapshot>, StoreError> {
        Ok(Some(Snapshot::new(lock(&self.0.buckets).all_tables())))
    }

    fn placeholders(&self) -> Placeholders {
        Box::new(|proxy| {
            BTreeMap::from([
                ("s3", format!("http://{proxy}")),
                ("s3-host", proxy.ip().to_string()),
                ("s3-port", proxy.port().to_string()),
            ])
        })
    }
}
