//! What the services stand on, and the services as they are deployed.

#[expect(dead_code, reason = "it is a program of its own; here it is compiled")]
mod clerk;
mod deployed;
mod gateway;
mod programs;
#[path = "../../../tests/guide/seats.rs"]
mod seats;
mod store;
