//! Tells a client where to send a request that this process does not serve. The table is the one from which the chart makes its proxies.

use flamelake_ring::ClusterRole;

use crate::target::Roles;

const TABLE: &str = include_str!("../../../../helm/flamelake/files/routes.txt");

/// What the public port answers for the delete API if only the admin port serves it.
const ONLY_ON_ADMIN_PORT: &str = "the public port serves deletes only if the server requires tokens: send the request to the admin port of a \
                                  compactor, which is 4041 in Kubernetes";

/// Explains why a process with `roles` has no route for `path`. Returns `None` if no other role has one either.
pub(crate) fn explain_missing_role(roles: &Roles, path: &str) -> Option<String> {
    let (prefix, role) = find_role(path)?;
    let name = role.name();
    (!roles.has(role)).then(|| {
        format!(
            "requests to {prefix} are served by the role {name}, which does not run in this process: send them to a {name}, or to an \
             address that leads to all roles (docs/operations/cluster.md#one-address)"
        )
    })
}

/// Explains why a public port without the delete API has no route for `path`.
pub(crate) fn explain_wrong_port(path: &str) -> Option<String> {
    let (prefix, _) = find_role(path)?;
    (prefix == "/api/v1/delete").then(|| ONLY_ON_ADMIN_PORT.to_owned())
}

/// Returns the longest entry of the table that includes `path`, with its role. Returns `None` if no particular role serves the path.
fn find_role(path: &str) -> Option<(&'static str, ClusterRole)> {
    let matching = entries().filter(|(_, prefix)| includes(prefix, path));
    let (name, prefix) = matching.max_by_key(|(_, prefix)| prefix.len())?;
    let role = ClusterRole::ALL.into_iter().find(|role| role.name() == name)?;
    Some((prefix, role))
}

/// Lists the role and the path of each entry.
fn entries() -> impl Iterator<Item = (&'static str, &'static str)> {
    TABLE.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let mut words = line.split_whitespace();
        Some((words.next()?, words.next()?))
    })
}

fn includes(prefix: &str, path: &str) -> bool {
    if prefix == "/" {
        return path == "/";
    }
    let rest = path.strip_prefix(prefix.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_entry_decides_by_whole_segments() {
        for (path, expected) in [
            ("/", Some("querier")),
            ("/ingest", Some("distributor")),
            ("/ingester/flush", None),
            ("/pyroscope/ingest", Some("distributor")),
            ("/pyroscope/render", Some("querier")),
            ("/api/v1/delete/01ARZ3NDEKTSV4RRFFQ69G5FAV", Some("compactor")),
            ("/api/v1/admin/tenants", None),
            ("/nonsense", None),
        ] {
            assert_eq!(find_role(path).map(|(_, role)| role.name()), expected, "{path}");
        }
    }

    #[test]
    fn each_entry_names_a_role() {
        for (name, path) in entries() {
            assert!(name == "any" || ClusterRole::ALL.iter().any(|role| role.name() == name), "{name} {path}");
        }
    }
}
