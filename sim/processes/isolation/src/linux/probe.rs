//! Tries what commands need later, because they can report only an error number.

use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::{fs, io};

use seedlog_clock::Child;

use super::diagnosis::{self, Failure, during};
use super::filter::Filter;
use super::names::Names;
use super::namespaces::{NetworkNamespace, UserNamespace};
use super::network::contain;
use super::overlay::Overlay;
use super::sys;
use crate::{Container, FileRules, Method, Step, Unavailable};

/// From this value of Yama's scope on, only root can read the memory of its children.
const ADMIN_ONLY: u32 = 2;

fn create_network(names: &Names) -> Result<Arc<NetworkNamespace>, Failure> {
    let user = Arc::new(UserNamespace::create()?);
    let (network, ()) = NetworkNamespace::create(user, names, || Ok(()))?;
    Ok(Arc::new(network))
}

fn try_network() -> Result<Arc<NetworkNamespace>, Failure> {
    let network = create_network(&Names::in_namespace(0))?;
    #[expect(clippy::disallowed_methods, reason = "the call is tried on this process")]
    let this = std::process::id();
    sys::duplicate(this, 0, io::stderr().as_raw_fd()).map_err(during("call pidfd_getfd"))?;
    network.run(|| network.mounts.apply()).map_err(during("mount a private /etc/resolv.conf"))?;
    let filter = Filter::in_namespaces();
    network.run(|| filter.install()).map_err(during("install a seccomp filter"))?;
    Ok(network)
}

pub fn try_namespaces(scratch: &Path) -> Result<Method, Unavailable> {
    let network = try_network().map_err(Failure::explain)?;
    let try_overlay = |name: &str, is_in_memory| {
        let rules =
            FileRules { layers: scratch.join(name), own: vec![scratch.into()], ..<_>::default() };
        let overlay = Overlay::mount(&network.user, &rules, is_in_memory);
        overlay.map(|_| Method::Namespaces { is_in_memory })
    };
    try_overlay("disk", false)
        .or_else(|_| try_overlay("memory", true))
        .map_err(|error| diagnosis::explain_step(Step::Overlay, error))
}

/// Returns whether this process can see the calls of its commands, and give them sockets.
pub fn can_intercept() -> bool {
    let scope = fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    let scope = scope.trim().parse().unwrap_or(0);
    let can_read_memory = scope < ADMIN_ONLY || (scope == ADMIN_ONLY && sys::user_id() == 0);
    let filter = Filter::without_namespaces();
    let listener = sys::in_child(|| sys::forbid_new_privileges().and_then(|()| filter.install()));
    // A kernel that knows the request finds no call with this ID.
    let can_add_descriptors = listener.is_ok_and(|listener| {
        let result = sys::add_descriptor(&listener.value, 0, &listener.value, 0, 0);
        result.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    });
    can_read_memory && can_add_descriptors
}

/// Checks that this system can run containers whose writable layers are in a directory. It tries
/// all steps with an empty image, in which only the program is then missing.
///
/// # Errors
/// The error names the cause and the fix.
pub fn check_containers(directory: &Path) -> Result<(), Unavailable> {
    let explain = |action| move |error| during(action)(error).explain();
    let network = try_network().map_err(Failure::explain)?;
    let container = Container {
        image: directory.join("image"),
        writable_layer: directory.join("layer"),
        scratch: directory.join("scratch"),
        ..Container::default()
    };
    let mut command = Command::new("/absent");
    let (sender, _receiver) = UnixStream::pair().map_err(explain("create a socket"))?;
    let prepared = fs::create_dir_all(&container.image)
        .and_then(|()| contain(&mut command, &container, network, &Names::in_namespace(0), sender));
    let contained = prepared.map_err(explain("create a directory"))?;
    let spawned = Child::start(&mut command, &|| contained.take_process());
    match (spawned, contained.take_failed_step()) {
        (Err(error), Some(step)) => Err(diagnosis::explain_step(step, error)),
        (Err(error), None) if error.kind() != io::ErrorKind::NotFound => {
            Err(explain("start a container")(error))
        }
        _ => Ok(()),
    }
}
