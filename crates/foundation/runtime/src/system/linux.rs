//! Reads the facts about the machine and this process from Linux's `/proc` and cgroups.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::usage::Usage;

/// Clock ticks per second for the times in `/proc`. Linux fixes this for user space, whatever the kernel's own tick rate is.
const TICKS_PER_SECOND: f64 = 100.0;

/// The memory limit of the container or service, or else the machine's memory. `None` if the system reports neither.
pub fn available_bytes() -> Option<u64> {
    let limits = cgroup_limits(Path::new("/proc/self/cgroup"), Path::new("/sys/fs/cgroup"));
    limits.into_iter().chain(machine_bytes()).min()
}

fn machine_bytes() -> Option<u64> {
    kib(&fs::read_to_string("/proc/meminfo").ok()?, "MemTotal:")
}

/// The resident memory of the process that is not backed by files. `None` if the system does not report it.
pub fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    kib(&status, "RssAnon:").or_else(|| kib(&status, "VmRSS:"))
}

/// The soft limit of open files. `None` if it is unlimited or not reported.
pub fn open_files_limit() -> Option<usize> {
    field(&fs::read_to_string("/proc/self/limits").ok()?, "Max open files")
}

/// The name of this machine.
pub fn host_name() -> io::Result<String> {
    let name = fs::read_to_string("/proc/sys/kernel/hostname")?;
    Ok(name.trim().to_owned())
}

/// Measures this process.
pub fn usage() -> Usage {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    Usage {
        cpu_seconds: cpu_seconds(),
        start_seconds: start_seconds(),
        resident_bytes: kib(&status, "VmRSS:"),
        virtual_bytes: kib(&status, "VmSize:"),
        open_files: fs::read_dir("/proc/self/fd").ok().map(Iterator::count),
        threads: field(&status, "Threads:"),
    }
}

fn cpu_seconds() -> Option<f64> {
    let user_ticks = stat_field(14)?;
    let system_ticks = stat_field(15)?;
    Some((user_ticks + system_ticks) / TICKS_PER_SECOND)
}

fn start_seconds() -> Option<f64> {
    let boot_seconds = field(&fs::read_to_string("/proc/stat").ok()?, "btime ")?;
    let ticks_since_boot = stat_field(22)?;
    Some(boot_seconds as f64 + ticks_since_boot / TICKS_PER_SECOND)
}

/// Reads a field of `/proc/self/stat` by its number. Splitting starts after the program's name, at field 3, because the name can contain
/// spaces.
fn stat_field(number: usize) -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let (_, fields) = stat.rsplit_once(") ")?;
    fields.split(' ').nth(number - 3)?.parse().ok()
}

/// The first number after `name` in a file with one entry per line.
fn field(table: &str, name: &str) -> Option<usize> {
    let line = table.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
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
        // A path with `..` is outside this cgroup namespace, so only the root is visible.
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
        let limit = |soft: &str| {
            let table =
                format!("Limit  Soft  Hard\nMax processes 5 6 processes\nMax open files  {soft}  4096  files\n");
            field(&table, "Max open files")
        };
        assert_eq!(limit("1024"), Some(1024));
        assert_eq!(limit("unlimited"), None);
        assert_eq!(field("nothing", "Max open files"), None);
    }
}
