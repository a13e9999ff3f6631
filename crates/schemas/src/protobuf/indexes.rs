//! The message indexes in Confluent's framing: the position of a message in its file.

use prost_reflect::{FileDescriptor, MessageDescriptor};

use crate::limits::SCHEMA_DEPTH;
use crate::wire::{read_length, write_length};

/// Map entries are not counted, because the text of a schema does not declare them.
fn children(message: &MessageDescriptor) -> impl Iterator<Item = MessageDescriptor> {
    message.child_messages().filter(|child| !child.is_map_entry())
}

pub fn write_indexes(message: &MessageDescriptor, out: &mut Vec<u8>) {
    let chain = std::iter::successors(Some(message.clone()), MessageDescriptor::parent_message);
    let mut indexes: Vec<_> = chain
        .filter_map(|message| match message.parent_message() {
            Some(parent) => children(&parent).position(|other| other == message),
            None => message.parent_file().messages().position(|other| other == message),
        })
        .collect();
    if indexes == [0] {
        indexes.clear();
    }
    write_length(indexes.len(), out);
    indexes.iter().rev().for_each(|index| write_length(*index, out));
}

pub fn read_indexes(input: &mut &[u8]) -> Option<Vec<usize>> {
    let count = read_length(input).filter(|count| *count <= SCHEMA_DEPTH)?;
    (0..count).map(|_| read_length(input)).collect()
}

/// A client that works from descriptors, such as the Python client, does count map entries.
pub fn find_message(
    file: &FileDescriptor,
    indexes: &[usize],
    count_maps: bool,
) -> Option<MessageDescriptor> {
    let top = file.messages().nth(indexes.first().copied().unwrap_or(0))?;
    indexes.iter().skip(1).try_fold(top, |message, index| {
        message.child_messages().filter(|child| count_maps || !child.is_map_entry()).nth(*index)
    })
}
