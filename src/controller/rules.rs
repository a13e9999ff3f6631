//! The inputs of a decision other than the metadata.

use crate::config::ControllerConfig;
use crate::defect::Defects;
use crate::ids::Offset;
use crate::metadata::timeline::{self, State};
use crate::metadata::{Image, MetadataRecord};

/// The settings and enabled defects, passed to every decision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules<'a> {
    pub config: &'a ControllerConfig,
    pub defects: Defects,
}

/// A pending change to the cluster metadata.
pub(super) type Draft<'a> = timeline::Draft<'a, Image>;

impl State for Image {
    type Record = MetadataRecord;

    fn apply_record(&mut self, record: &MetadataRecord, offset: Offset) {
        self.apply(record, offset);
    }
}
