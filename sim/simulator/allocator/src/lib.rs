//! Sets the allocator of a program that uses this crate. Most events allocate and free a few small
//! values, so a fast allocator pays off.
//!
//! The functions that call the allocator are compiled with the crate that sets it. The programs
//! themselves are not optimized, so this needs a crate of its own.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
