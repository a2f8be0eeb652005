//! Raises the open-file limit, and divides it. Sockets and files share that limit, and connections must not use up what the log, the blocks
//! and the requests to the bucket need.

use tracing::warn;

/// Below this open-file limit, the server logs a warning, because a large fleet of agents could not keep its connections.
const OPEN_FILES_RECOMMENDED: usize = 4096;
/// What is kept for files and outgoing connections at least, unless that is more than half of the limit.
const RESERVED_MIN: usize = 512;
/// An eighth of a large limit is kept, because a large cluster has many members to call.
const RESERVED_DIVISOR: usize = 8;

/// Raises the soft limit to the hard one. The soft limit is low only for programs that use `select`, which this one does not.
pub(crate) fn raise_limit() {
    if let Err(error) = rlimit::increase_nofile_limit(u64::MAX) {
        warn!(%error, "cannot raise the open-file limit to its hard limit: raise it with `ulimit -n`");
    }
}

/// Returns the maximum number of connections of all ports together, or `None` if the open-file limit is unknown.
pub(crate) fn connections_max() -> Option<usize> {
    let open_files = flamelake_runtime::system::open_files_limit()?;
    let connections = left_for_connections(open_files);
    if open_files < OPEN_FILES_RECOMMENDED {
        warn!(
            open_files,
            connections,
            "the open-file limit is low, which also limits connections: raise the hard limit (`ulimit -Hn`)"
        );
    }
    Some(connections)
}

fn left_for_connections(open_files: usize) -> usize {
    let reserved = (open_files / RESERVED_DIVISOR).max(RESERVED_MIN).min(open_files / 2);
    open_files - reserved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_get_what_files_do_not_need() {
        assert_eq!([256, 1024, 2048, 65_536].map(left_for_connections), [128, 512, 1536, 57_344]);
    }
}
