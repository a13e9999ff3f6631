//! Passes a finished trial of `sim test` from its process to that of the search.
//!
//! MessagePack generates much code for a trial. In a crate of its own, that code is compiled at the
//! same time as the code that runs the trials. This crate has no stable API.

use rmp_serde::{decode, encode};
use seedlog_judge::history::ObservationLog;
use seedlog_judge::trial::Finished;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

/// A trial that any format stores as bytes.
pub struct PackedTrial(pub Finished<ObservationLog>);

// Neither function may be generic or inlined, or its callers would compile that code.
#[inline(never)]
fn pack(trial: &Finished<ObservationLog>) -> Result<Vec<u8>, encode::Error> {
    rmp_serde::to_vec_named(trial)
}

#[inline(never)]
fn unpack(bytes: &[u8]) -> Result<Finished<ObservationLog>, decode::Error> {
    rmp_serde::from_slice(bytes)
}

impl Serialize for PackedTrial {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&pack(&self.0).map_err(ser::Error::custom)?)
    }
}

impl<'de> Deserialize<'de> for PackedTrial {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<PackedTrial, D::Error> {
        unpack(Deserialize::deserialize(from)?).map(PackedTrial).map_err(de::Error::custom)
    }
}
