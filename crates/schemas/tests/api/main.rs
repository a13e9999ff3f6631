//! Tests of the public API.
#![cfg(test)]

mod avro;
mod files;
mod json;
mod limits;
mod properties;
mod protobuf;
mod registry;
mod support;
