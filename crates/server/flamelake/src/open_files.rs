//! Derives the connection limit from the system's open-file limit. Sockets and files share that limit, and connections must not use up what
//! the log and the blocks need.

use tracing::warn;

/// Below this open-file limit, the server logs a warning. The limit then allows so few connections that a large fleet of clients would have
/// to wait in the listen queue.
const OPEN_FILES_RECOMMENDED: usize = 4096;

/// Returns the connection limit for each port: `wanted`, but at most a quarter of the open-file limit. Even if two ports reach their limit,
/// half of the open files remain for other uses.
pub(crate) fn connections_max(wanted: usize) -> usize {
    let Some(open_files) = flamelake_runtime::system::open_files_limit() else {
        return wanted;
    };
    let connections = wanted.min(open_files / 4).max(1);
    if open_files < OPEN_FILES_RECOMMENDED {
        warn!(
            open_files,
            connections, "the open-file limit is low, which also limits connections: raise it with `ulimit -n`"
        );
    }
    connections
}
