//! Parses `--undo`: the later deletes, revocations, suspensions and removals that a restore must not apply.

use std::collections::BTreeSet;

use anyhow::Context as _;
use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;

/// The deletes, tokens and tenants that were given to `--undo`.
#[derive(Clone, Debug, Default)]
pub struct ChangesToUndo {
    pub(super) deletes: BTreeSet<Ulid>,
    pub(super) tokens: BTreeSet<String>,
    pub(super) tenants: BTreeSet<TenantId>,
}

impl ChangesToUndo {
    /// Parses one value of the `--undo` flag, and adds it to the changes to undo. The value is the id of a delete request, `token:NAME` or
    /// `tenant:NAME`.
    pub fn add_from_cli_argument(&mut self, undo_value: &str) -> anyhow::Result<()> {
        // A value without a prefix is the id of a delete.
        let (kind, name) = undo_value.trim().split_once(':').unwrap_or(("delete", undo_value.trim()));
        let is_known = match kind.to_ascii_lowercase().as_str() {
            "delete" => name.parse().ok().map(|id| self.deletes.insert(id)),
            "token" => Some(self.tokens.insert(name.to_owned())),
            "tenant" => TenantId::parse(name).ok().map(|tenant| self.tenants.insert(tenant)),
            _ => None,
        };
        is_known.map(drop).with_context(|| {
            format!("invalid --undo {undo_value:?}: expected the id of a delete request, token:NAME or tenant:NAME")
        })
    }
}
