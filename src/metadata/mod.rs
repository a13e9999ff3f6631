//! Cluster metadata: the records of the metadata log, and the image built from them.
//!
//! The active controller writes the records, and all controllers and brokers apply them. The active
//! controller also keeps an image that includes its uncommitted records ([`timeline`]).

mod access;
mod apply;
mod batch;
mod codec;
mod encode;
pub mod image;
pub mod record;
mod settings;
mod snapshot;
pub mod timeline;

pub use apply::Changed;
pub use codec::Corrupt;
pub use image::{BrokerImage, Image, PartitionImage, TopicImage};
pub use record::MetadataRecord;
pub use settings::{AGREED, LocalNode, config_entry};
