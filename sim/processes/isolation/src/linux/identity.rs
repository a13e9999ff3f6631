//! Handles the calls with which root in a container would use other user or group IDs.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::call::{Call, Response};

/// As an argument, it leaves an ID unchanged.
const UNCHANGED: i32 = -1;

#[derive(Clone, Copy)]
enum Purpose {
    Switch,
    ChangeOwner,
}

pub struct IdCall {
    pub number: i64,
    purpose: Purpose,
    /// The arguments that are IDs.
    arguments: Range<usize>,
}

const fn switch(number: i64, count: usize) -> IdCall {
    IdCall { number, purpose: Purpose::Switch, arguments: 0..count }
}

const fn change_owner(number: i64, first: usize) -> IdCall {
    IdCall { number, purpose: Purpose::ChangeOwner, arguments: first..first + 2 }
}

pub const ID_CALLS: &[IdCall] = &[
    switch(libc::SYS_setuid, 1),
    switch(libc::SYS_setgid, 1),
    switch(libc::SYS_setreuid, 2),
    switch(libc::SYS_setregid, 2),
    switch(libc::SYS_setresuid, 3),
    switch(libc::SYS_setresgid, 3),
    change_owner(libc::SYS_fchown, 1),
    change_owner(libc::SYS_fchownat, 2),
    #[cfg(target_arch = "x86_64")]
    change_owner(libc::SYS_chown, 1),
    #[cfg(target_arch = "x86_64")]
    change_owner(libc::SYS_lchown, 1),
];

pub struct Identity {
    pub group: u32,
    pub other_id: Arc<OnceLock<u32>>,
}

impl Identity {
    /// Returns `None` for a call that is not about IDs.
    pub fn decide(&self, call: &Call) -> Option<Response> {
        let known = ID_CALLS.iter().find(|known| known.number == call.number())?;
        let ids = known.arguments.clone().map(|index| call.int(index));
        let mut ids = ids.filter(|id| *id != UNCHANGED).map(i32::cast_unsigned);
        let Some(other) = ids.find(|id| ![0, self.group].contains(id)) else {
            return Some(Response::Continue);
        };
        Some(match known.purpose {
            // Root can use the file regardless of its owner.
            Purpose::ChangeOwner => Response::SUCCESS,
            Purpose::Switch => {
                let _ = self.other_id.set(other);
                Response::Fail(libc::EPERM)
            }
        })
    }
}
