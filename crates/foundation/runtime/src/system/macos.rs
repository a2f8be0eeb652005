//! Gets the facts about the machine and this process on macOS. It has no `/proc`, so the crate `sysinfo` makes the system calls.

use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::LazyLock;

use parking_lot::Mutex;
use sysinfo::{MemoryRefreshKind, Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System};

use super::usage::Usage;

/// One instance is shared by all measurements, because each new `System` takes another reference to a Mach port (a kernel resource of
/// macOS).
static SYSTEM: LazyLock<Option<Mutex<System>>> = LazyLock::new(|| System::new().ok().map(Mutex::new));

/// The machine's memory. `None` if the system does not report it.
pub fn available_bytes() -> Option<u64> {
    let mut system = SYSTEM.as_ref()?.lock();
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    Some(system.total_memory()).filter(|bytes| *bytes > 0)
}

/// The resident memory of the process. Unlike on Linux, it includes pages that are backed by files.
pub fn resident_bytes() -> Option<u64> {
    let wanted = ProcessRefreshKind::nothing().with_memory();
    measure(wanted, Process::memory).filter(|bytes| *bytes > 0)
}

/// The soft limit of open files, or the kernel's maximum per process if that is lower. `None` if it is not reported.
pub fn open_files_limit() -> Option<usize> {
    System::open_files_limit().ok()
}

/// The name of this machine.
pub fn host_name() -> io::Result<String> {
    System::host_name().map_err(|error| io::Error::other(error.to_string()))
}

/// Whether the user of this process, or root, has opened the TCP connection from `client` to `server`. `None` if that socket is not found,
/// as with all sockets of other users unless this process is root's. It runs `lsof`, so it blocks.
pub fn is_client_own_user_or_root(client: SocketAddr, server: SocketAddr) -> Option<bool> {
    let output = Command::new("/usr/sbin/lsof").args(super::lsof::arguments(client)).output().ok()?;
    super::lsof::is_client_own_user_or_root(&String::from_utf8_lossy(&output.stdout), client, server)
}

/// Measures this process.
pub fn usage() -> Usage {
    let wanted = ProcessRefreshKind::nothing().with_memory().with_cpu();
    let usage = measure(wanted, |process| Usage {
        cpu_seconds: Some(process.accumulated_cpu_time() as f64 / 1000.0),
        start_seconds: Some(process.start_time() as f64),
        resident_bytes: Some(process.memory()),
        virtual_bytes: Some(process.virtual_memory()),
        open_files: process.open_files(),
        // `sysinfo` lists threads only on Linux.
        threads: None,
    });
    usage.unwrap_or_default()
}

/// Refreshes the `wanted` values of this process and passes them to `read`.
fn measure<T>(wanted: ProcessRefreshKind, read: impl FnOnce(&Process) -> T) -> Option<T> {
    let pid = Pid::from_u32(std::process::id());
    let mut system = SYSTEM.as_ref()?.lock();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, wanted);
    system.process(pid).map(read)
}
