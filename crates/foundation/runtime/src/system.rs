//! Facts about the machine and this process, as the operating system reports them.
//!
//! Each system has one module with the same functions. A fact that the system does not report is `None`.

#[cfg(not(target_os = "macos"))]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
#[cfg(any(target_os = "macos", test))]
mod lsof;
mod usage;

#[cfg(not(target_os = "macos"))]
pub use linux::{available_bytes, host_name, is_client_own_user_or_root, open_files_limit, resident_bytes, usage};
#[cfg(target_os = "macos")]
pub use macos::{available_bytes, host_name, is_client_own_user_or_root, open_files_limit, resident_bytes, usage};
pub use usage::Usage;

/// Logs a warning for each value that the operating system does not report, such as the memory size, with the consequence. Call it once, at
/// startup.
pub fn warn_of_unreported_system_values() {
    if available_bytes().is_none() {
        tracing::warn!(
            "the system does not report the size of its memory, so a default limit applies unless you set `memory.limit`"
        );
    }
    if resident_bytes().is_none() {
        tracing::warn!(
            "the system does not report the memory of this process, so memory.limit is enforced only by estimates of the memory in use"
        );
    }
    if open_files_limit().is_none() {
        tracing::warn!(
            "the open-file limit (`ulimit -n`) is unlimited or unknown, so the server uses its default connection limit. No action is needed unless you see \"too many open files\" errors"
        );
    }
    if usage().threads.is_none() {
        tracing::warn!("the system does not report the number of threads, so the metric process_threads stays at 0");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_has_an_owner_until_its_client_closes_it() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let stream = std::net::TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        assert_eq!(is_client_own_user_or_root(client, server), Some(true));
        // Any user could otherwise pass for root, by closing the connection right after the request.
        drop(stream);
        assert_eq!(is_client_own_user_or_root(client, server), None);
    }

    #[test]
    fn this_process_is_measured() {
        let usage = usage();
        assert!(usage.cpu_seconds.is_some());
        assert!(usage.start_seconds.is_some_and(|seconds| seconds > 1e9));
        assert!(usage.resident_bytes.is_some_and(|bytes| bytes > 1 << 10));
        assert!(usage.virtual_bytes >= usage.resident_bytes);
        assert!(usage.open_files.is_some_and(|count| count > 0));
        assert!(open_files_limit() >= usage.open_files);
        assert!(!host_name().unwrap().is_empty());
    }
}
