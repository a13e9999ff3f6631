mod framing;
mod parsers;
mod server;
mod statements;
mod support;
