//! Compresses the batches that clients send, and decompresses those that they fetch.

use seedlog::client::app::journal::Entry;
use seedlog::client::compression::{compress_produced, open_fetched};
use seedlog::machine::{Effect, Effects, Input};
use seedlog::record::Compression;
use seedlog::time::{Instant, Now};
use seedlog_invariants::codecs::{ANY_CODEC, CODECS};

use crate::app::HostedApp;

/// Decompresses the fetched batches in a client's input.
pub fn decompress(mut input: Input) -> Input {
    if let Input::Response { response, .. } = &mut input {
        // A batch that cannot be decompressed is left unchanged, and the consumer reports the
        // error.
        let _ = open_fetched(response, ANY_CODEC);
    }
    input
}

/// Compresses the batches in a client's Produce requests.
pub fn compress(compression: Compression, out: &mut Effects) {
    if compression == Compression::None {
        return;
    }
    let effects: Vec<Effect> = out.drain().collect();
    for effect in effects {
        out.push(if let Effect::Send { conn, correlation, request } = effect {
            let request = compress_produced(request, compression, CODECS);
            Effect::Send { conn, correlation, request }
        } else {
            effect
        });
    }
}

/// Wraps an application to compress the batches that it produces.
#[derive(Clone)]
pub struct Compressing {
    pub app: Box<dyn HostedApp>,
    pub compression: Compression,
}

impl HostedApp for Compressing {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        self.app.step(now, input, out);
        compress(self.compression, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.app.deadline()
    }

    fn listens(&self) -> bool {
        self.app.listens()
    }

    fn check(&self) {
        self.app.check();
    }

    fn clone_box(&self) -> Box<dyn HostedApp> {
        Box::new(self.clone())
    }

    fn journal(&self) -> Option<&[Entry]> {
        self.app.journal()
    }
}
