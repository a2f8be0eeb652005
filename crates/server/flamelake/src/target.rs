//! Which roles run in this process (`target`).

use anyhow::bail;
use flamelake_config::find_most_similar;
use flamelake_ring::ClusterRole;

/// The target that runs all roles in one process.
const ALL: &str = "all";

/// The roles of this process, each once, in a fixed order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Roles(Vec<ClusterRole>);

impl Roles {
    /// Parses a comma-separated list of roles and groups. A subset of the roles requires `has_ring`, because the process must find the
    /// others.
    pub(crate) fn parse(text: &str, has_ring: bool) -> anyhow::Result<Self> {
        let names: Vec<&str> = text.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
        if names.is_empty() {
            bail!(
                "the setting `target` is empty, but must list the roles that this server runs: use --target=all to run every role"
            );
        }
        let mut wanted = Vec::new();
        for name in names {
            wanted.extend(resolve(name)?);
        }
        let roles: Vec<ClusterRole> = ClusterRole::ALL.into_iter().filter(|role| wanted.contains(role)).collect();
        if roles.len() < ClusterRole::ALL.len() && !has_ring {
            bail!(
                "target {text:?} runs only some roles, and needs etcd to find the others: set ring.etcd.endpoints, or use --target=all"
            );
        }
        Ok(Self(roles))
    }

    /// Whether `role` runs in this process.
    pub(crate) fn has(&self, role: ClusterRole) -> bool {
        self.0.contains(&role)
    }

    /// Whether this process has a role that cannot work without the permission to write to the bucket.
    pub(crate) fn writes_blocks(&self) -> bool {
        self.has(ClusterRole::Ingester) || self.has(ClusterRole::Compactor)
    }

    /// The roles as a list.
    pub(crate) fn to_vec(&self) -> Vec<ClusterRole> {
        self.0.clone()
    }
}

/// Resolves the name of a role or of a group of roles.
fn resolve(name: &str) -> anyhow::Result<Vec<ClusterRole>> {
    Ok(match name {
        ALL => ClusterRole::ALL.to_vec(),
        "write" => vec![ClusterRole::Distributor, ClusterRole::Ingester],
        "read" => vec![ClusterRole::Querier],
        "backend" => vec![ClusterRole::StoreGateway, ClusterRole::Compactor],
        one => match ClusterRole::ALL.into_iter().find(|role| role.name() == one) {
            Some(role) => vec![role],
            None => {
                let known =
                    [ALL, "write", "read", "backend"].into_iter().chain(ClusterRole::ALL.map(ClusterRole::name));
                let hint =
                    find_most_similar(one, known).map(|near| format!("; did you mean {near}?")).unwrap_or_default();
                bail!(
                    "target {one:?} is unknown{hint} (valid values of --target: all, write, read, backend, distributor, ingester, \
                     store-gateway, querier, compactor)"
                );
            }
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_groups_name_roles() {
        let roles = |text: &str| {
            let roles = Roles::parse(text, true).unwrap();
            roles.to_vec().into_iter().map(ClusterRole::name).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(roles("all"), "distributor ingester store-gateway querier compactor");
        assert_eq!(roles("all,compactor"), roles("read, write,backend"));
        assert_eq!(roles("write"), "distributor ingester");
        assert_eq!(roles("compactor,ingester,ingester"), "ingester compactor");
    }

    #[test]
    fn errors_say_what_to_do() {
        let error = |text: &str| Roles::parse(text, false).unwrap_err().to_string();
        Roles::parse("read,write,backend", false).unwrap();
        assert!(error("ingester").ends_with("set ring.etcd.endpoints, or use --target=all"));
        assert!(error("injester").starts_with("target \"injester\" is unknown; did you mean ingester?"));
        assert!(error("zzz").starts_with("target \"zzz\" is unknown (valid values"));
        assert!(error("").ends_with("use --target=all to run every role"));
    }
}
