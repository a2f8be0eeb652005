//! Reads the facts about the machine and this process from Linux's `/proc` and cgroups.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use procfs::net::TcpNetEntry;
use procfs::process::{LimitValue, Process};

use super::usage::Usage;

/// The memory limit of the container or service, or else the machine's memory. `None` if the system reports neither.
pub fn available_bytes() -> Option<u64> {
    let limits = cgroup_limits(Path::new("/proc/self/cgroup"), Path::new("/sys/fs/cgroup"));
    limits.into_iter().chain(machine_bytes()).min()
}

fn machine_bytes() -> Option<u64> {
    kib(&fs::read_to_string("/proc/meminfo").ok()?, "MemTotal:")
}

/// The resident memory of the process that is not backed by files. `None` if the system does not report it.
///
/// The check of the memory limit calls this often. So it reads the shortest file that has the numbers, and keeps that file open.
pub fn resident_bytes() -> Option<u64> {
    static STATM: LazyLock<Option<File>> = LazyLock::new(|| File::open("/proc/self/statm").ok());
    let mut line = [0; 256];
    let len = STATM.as_ref()?.read_at(&mut line, 0).ok()?;
    // The numbers are pages: all that are mapped, the resident ones, and those of them that files back.
    let mut pages = str::from_utf8(&line[..len]).ok()?.split(' ').skip(1).map(str::parse::<u64>);
    let resident = pages.next()?.ok()?;
    let of_files = pages.next()?.ok()?;
    Some(resident.saturating_sub(of_files) * procfs::page_size())
}

/// The soft limit of open files. `None` if it is unlimited or not reported.
pub fn open_files_limit() -> Option<usize> {
    let limits = Process::myself().ok()?.limits().ok()?;
    finite_limit(limits.max_open_files.soft_limit)
}

fn finite_limit(limit: LimitValue) -> Option<usize> {
    match limit {
        LimitValue::Value(count) => usize::try_from(count).ok(),
        LimitValue::Unlimited => None,
    }
}

/// The name of this machine.
pub fn host_name() -> io::Result<String> {
    let name = fs::read_to_string("/proc/sys/kernel/hostname")?;
    Ok(name.trim().to_owned())
}

/// Whether the user of this process, or root, has opened the TCP connection from `client` to `server`. `None` if this machine has no such
/// socket. It reads the list of all sockets, so it blocks.
pub fn is_client_own_user_or_root(client: SocketAddr, server: SocketAddr) -> Option<bool> {
    // The kernel writes the list page by page, and can skip an entry if another socket closes in between.
    const ATTEMPTS: usize = 3;
    let process = Process::myself().ok()?;
    let find = |_| {
        let in_table = |sockets: procfs::ProcResult<Vec<TcpNetEntry>>| find_owner(&sockets.ok()?, client, server);
        in_table(process.tcp()).or_else(|| in_table(process.tcp6()))
    };
    let owner = (0..ATTEMPTS).find_map(find)?;
    Some(owner == 0 || owner == process.status().ok()?.euid)
}

fn find_owner(sockets: &[TcpNetEntry], client: SocketAddr, server: SocketAddr) -> Option<u32> {
    let is_same = |a: SocketAddr, b: SocketAddr| a.ip().to_canonical() == b.ip().to_canonical() && a.port() == b.port();
    let is_client =
        |socket: &&TcpNetEntry| is_same(socket.local_address, client) && is_same(socket.remote_address, server);
    // A socket that its process has closed has no inode, and is listed as root's.
    sockets.iter().filter(|socket| socket.inode != 0).find(is_client).map(|socket| socket.uid)
}

/// Measures this process.
pub fn usage() -> Usage {
    let Ok(process) = Process::myself() else { return Usage::default() };
    let Ok(stat) = process.stat() else { return Usage::default() };
    let to_seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
    let boot_seconds = procfs::boot_time_secs().ok();
    Usage {
        cpu_seconds: Some(to_seconds(stat.utime + stat.stime)),
        start_seconds: boot_seconds.map(|boot| boot as f64 + to_seconds(stat.starttime)),
        resident_bytes: Some(stat.rss * procfs::page_size()),
        virtual_bytes: Some(stat.vsize),
        open_files: process.fd_count().ok(),
        threads: usize::try_from(stat.num_threads).ok(),
    }
}

/// Parses a line such as `MemTotal:       24683136 kB` and returns bytes.
fn kib(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// The memory limits of the process's cgroups and their ancestors, for cgroup v1 and v2. The root of the mount is checked too: in a
/// container it is often the process's own group, whatever path the kernel reports.
fn cgroup_limits(groups: &Path, mounted: &Path) -> Vec<u64> {
    let text = fs::read_to_string(groups).unwrap_or_default();
    let mut limits = Vec::new();
    for line in text.lines() {
        let mut parts = line.splitn(3, ':');
        let (Some(_), Some(controllers), Some(path)) = (parts.next(), parts.next(), parts.next()) else { continue };
        let (root, files): (PathBuf, &[&str]) = if controllers.is_empty() {
            (mounted.to_owned(), &["memory.max", "memory.high"])
        } else if controllers.split(',').any(|one| one == "memory") {
            (mounted.join("memory"), &["memory.limit_in_bytes"])
        } else {
            continue;
        };
        // If the cgroup's path contains `..`, the group is outside this process's cgroup namespace and cannot be read. Check only the root
        // group then.
        let relative = Path::new(path.trim_start_matches('/'));
        let is_plain = relative.components().all(|part| matches!(part, std::path::Component::Normal(_)));
        let group = if is_plain { root.join(relative) } else { root.clone() };
        for folder in group.ancestors().take_while(|folder| folder.starts_with(&root)) {
            let read = |file: &&str| fs::read_to_string(folder.join(file)).ok()?.trim().parse::<u64>().ok();
            limits.extend(files.iter().filter_map(read));
        }
    }
    limits
}

#[cfg(test)]
mod tests {
    use procfs::FromRead as _;
    use procfs::process::Limits;

    use super::*;

    fn file(path: PathBuf, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    #[test]
    fn the_smallest_limit_of_the_groups_above_counts() {
        let folder = tempfile::tempdir().unwrap();
        let groups = folder.path().join("cgroup");
        let mounted = folder.path().join("fs");
        let smallest = |text: &str| {
            file(groups.clone(), text);
            cgroup_limits(&groups, &mounted).into_iter().min()
        };
        file(mounted.join("system.slice/memory.max"), "5000\n");
        file(mounted.join("system.slice/one.service/memory.max"), "max\n");
        file(mounted.join("system.slice/one.service/memory.high"), "7000\n");
        file(mounted.join("memory/docker/abc/memory.limit_in_bytes"), "4000\n");
        file(mounted.join("memory/memory.limit_in_bytes"), "9223372036854771712\n");
        assert_eq!(smallest("0::/system.slice/one.service\n"), Some(5000), "version 2");
        assert_eq!(smallest("5:cpu,cpuacct:/x\n4:memory:/docker/abc\n"), Some(4000), "version 1");
        assert_eq!(smallest("4:memory:/docker/of-the-host\n"), Some(9_223_372_036_854_771_712), "the root");
        assert_eq!(smallest("0::/../other\n"), None);
        file(mounted.join("memory.max"), "3000\n");
        assert_eq!(smallest("0::/../other\n"), Some(3000), "in a container");
        assert_eq!(smallest("nonsense"), None);
    }

    #[test]
    fn the_soft_limit_is_read() {
        let table = fs::read_to_string("/proc/self/limits").unwrap();
        let limit = |soft: &str| {
            let old_row = table.lines().find(|row| row.starts_with("Max open files")).unwrap();
            let table = table.replace(old_row, &format!("Max open files  {soft}  4096  files"));
            finite_limit(Limits::from_read(table.as_bytes()).unwrap().max_open_files.soft_limit)
        };
        assert_eq!(limit("1024"), Some(1024));
        assert_eq!(limit("unlimited"), None);
        assert!(Limits::from_read(&b"nothing"[..]).is_err());
    }
}
