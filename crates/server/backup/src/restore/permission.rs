//! Decides whether the profiles of a snapshot may be restored into a tenant (docs/design/backup.md#lives). It does no I/O.
//!
//! Several customers can have used the same tenant name, and a restore can have moved a customer's profiles to another tenant. One customer
//! must never get the profiles of another, so equal names are not sufficient.

use std::collections::BTreeSet;

use anyhow::bail;
use flamelake_admin::TenantSettings;
use flamelake_block::meta::Ulid;
use flamelake_catalog::CatalogState;
use flamelake_model::{TenantId, TenantLife};

use crate::objects::Digest;

/// The prefix of the log names under which release 0.3.0 committed restored blocks. That release did not record where the blocks came from.
const LEGACY_LOG_PREFIX: &str = "@restore/";

/// A tenant with its settings and catalog, in a snapshot or in the servers' bucket. The type is called `Life` because a name can be reused
/// after its tenant was erased. Each use is a separate tenant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Life<'a> {
    pub(super) tenant: &'a TenantId,
    pub(super) settings: &'a TenantSettings,
    pub(super) catalog: &'a CatalogState,
}

/// How a tenant is related to the tenant in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Lineage {
    /// Both are the same tenant: they have the same name, and the name was not erased and reused in between.
    Same,
    /// An earlier restore has copied profiles of the snapshot's customer into this tenant. `earlier_deletes` are the tenant's delete
    /// requests from before that restore, which do not apply to these profiles.
    RestoredFrom {
        earlier_deletes: BTreeSet<Ulid>,
    },
    /// Release 0.3.0 has restored data of unknown origin into this tenant. The tenant's delete requests are applied, but it is not assumed
    /// to be the same customer.
    PossiblyRestoredFrom,
    Unrelated,
}

impl Life<'_> {
    pub(super) fn id(self) -> TenantLife {
        TenantLife { tenant: self.tenant.clone(), number: self.settings.earlier_tenants_with_same_name() }
    }

    /// Returns how `other` is related to `self`, which must be the tenant in the snapshot.
    pub(super) fn find_lineage(self, other: Life<'_>) -> Lineage {
        let restored =
            |earlier_deletes: &BTreeSet<Ulid>| Lineage::RestoredFrom { earlier_deletes: earlier_deletes.clone() };
        if let Some(origin) = other.settings.record_of_restore_from(&self.id()) {
            return restored(&origin.earlier_deletes);
        }
        if other.id() == self.id() {
            return Lineage::Same;
        }
        // The snapshot's tenant may itself have been restored from an earlier tenant. That earlier tenant belongs to the same customer, and
        // so does every other tenant that was restored from it.
        for (ancestor, _) in self.settings.list_restores_by_source_tenant() {
            if let Some(origin) = other.settings.record_of_restore_from(&ancestor) {
                return restored(&origin.earlier_deletes);
            } else if other.id() == ancestor {
                return restored(&BTreeSet::new());
            }
        }
        self.find_legacy_lineage(other)
    }

    fn find_legacy_lineage(self, other: Life<'_>) -> Lineage {
        let logs: Vec<_> = other.catalog.covered.keys().filter(|log| log.starts_with(LEGACY_LOG_PREFIX)).collect();
        if !logs.is_empty() && logs.contains(&&name_legacy_log(self.catalog)) {
            return Lineage::RestoredFrom { earlier_deletes: BTreeSet::new() };
        }
        let shares_block = other.catalog.blocks.keys().any(|block| self.catalog.blocks.contains_key(block));
        let was_restored = !logs.is_empty() || shares_block;
        if other.tenant == self.tenant && was_restored { Lineage::PossiblyRestoredFrom } else { Lineage::Unrelated }
    }
}

/// Returns the name of the fictitious write-ahead log under which release 0.3.0 committed restored blocks. It is derived from the checksum
/// of the snapshot's `catalog`.
fn name_legacy_log(catalog: &CatalogState) -> String {
    let sha256 = Digest::from_content(&catalog.to_checkpoint()).sha256;
    format!("{LEGACY_LOG_PREFIX}{}", Ulid(u128::from_str_radix(&sha256[..32], 16).unwrap_or_default()))
}

/// The facts about the target tenant that decide whether a restore may write to it.
#[derive(Clone, Debug)]
pub(super) struct Target<'a> {
    pub(super) name: &'a TenantId,
    pub(super) settings: &'a TenantSettings,
    pub(super) lineage: Lineage,
    /// Whether the target has the same name as the snapshot's tenant.
    pub(super) has_same_name: bool,
    /// Whether the target is known to be in the installation that the snapshot was taken from. Other installations can use the same tenant
    /// names.
    pub(super) is_in_same_installation: bool,
    pub(super) has_profiles: bool,
    pub(super) has_tokens: bool,
    /// Whether the operator has confirmed with `--undo tenant:NAME` that the name still belongs to the same customer.
    pub(super) is_removal_undone: bool,
}

/// The reason why a restore may write to the target tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// The target is the tenant that the snapshot was taken from.
    Itself,
    /// The target has received the same customer's profiles through an earlier restore.
    RestoredFrom,
    /// The target has no profiles.
    Empty,
}

impl Target<'_> {
    /// Returns why the restore may write to this tenant, or an error that explains what the operator can do instead.
    pub(super) fn judge(&self) -> anyhow::Result<Relation> {
        let name = self.name;
        if self.settings.is_removal_pending() {
            bail!(
                "cannot restore into the tenant {name}, because it is scheduled for removal. Its data has not been erased yet. \
                 To cancel the removal and keep the data, run `flamelake admin tenants resume {name}`"
            );
        }
        if self.settings.has_erasure_begun() && !self.settings.is_erasure_complete() {
            bail!("the tenant {name} is being erased: wait until the erasure has finished, and try again");
        }
        // Once a tenant is completely erased, its stored settings describe only the old tenant. The restore then creates a new, unrelated
        // tenant with that name.
        let lineage = if self.settings.is_erasure_complete() { &Lineage::Unrelated } else { &self.lineage };
        match lineage {
            Lineage::RestoredFrom { .. } => Ok(Relation::RestoredFrom),
            Lineage::Same if self.is_in_same_installation => Ok(Relation::Itself),
            _ if self.has_profiles => bail!(
                "cannot restore into the tenant {name}: the storage already has data of tenant {name}, which may belong to a different customer \
                 than the snapshot. To keep the two apart, restore under another tenant name with --as NAME"
            ),
            Lineage::PossiblyRestoredFrom | Lineage::Unrelated
                if self.has_same_name && self.has_tokens && !self.is_removal_undone =>
            {
                bail!(
                    "cannot restore {name}: the tenant was removed, and its name has new tokens issued for it, whose holders could read the restored profiles. \
                     If they are the original customer, confirm that with --undo tenant:{name}. Otherwise restore under another name with --as NAME"
                )
            }
            _ => Ok(Relation::Empty),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Map, json};

    use super::*;

    /// Builds tenant settings for a test. `life` is the number of earlier tenants with the same name. Each entry of `origins` names a
    /// tenant that was restored into this one, and says whether that restore is complete.
    pub(in crate::restore) fn settings(life: u64, state: &str, origins: &[(&str, bool)]) -> TenantSettings {
        let origins =
            origins.iter().map(|(life, is_complete)| ((*life).to_owned(), json!({"is_complete": is_complete})));
        let record = json!({"life": life, "state": state, "title": "", "limits": {}, "origins": origins.into_iter().collect::<Map<_, _>>()});
        serde_json::from_value(record).unwrap()
    }

    /// Test helper that decides whether a fixed snapshot may be restored into the tenant `name`. `facts` lists the conditions that hold as
    /// keywords, such as `legacy-restore`.
    ///
    /// The snapshot's tenant has this history: `acme` was erased, created again, and then filled by a restore of the erased `acme`.
    fn judge(name: &str, target: &TenantSettings, facts: &str) -> Result<Relation, String> {
        let acme = TenantId::parse("acme").unwrap();
        let name = TenantId::parse(name).unwrap();
        let source = settings(1, "active", &[("acme", true)]);
        let empty = CatalogState::default();
        let mut catalog = CatalogState::default();
        if facts.contains("legacy-restore") {
            catalog.covered.insert(name_legacy_log(&empty), 1);
        } else if facts.contains("legacy-stranger") {
            catalog.covered.insert(format!("{LEGACY_LOG_PREFIX}other"), 1);
        }
        let snapshot = Life { tenant: &acme, settings: &source, catalog: &empty };
        let target = Target {
            name: &name,
            settings: target,
            lineage: snapshot.find_lineage(Life { tenant: &name, settings: target, catalog: &catalog }),
            has_same_name: name == acme,
            is_in_same_installation: facts.contains("installation"),
            has_profiles: facts.contains("profiles"),
            has_tokens: facts.contains("tokens"),
            is_removal_undone: facts.contains("undo"),
        };
        target.judge().map_err(|error| error.to_string())
    }

    #[track_caller]
    fn expect_refusal(outcome: Result<Relation, String>, advice: &str) {
        assert!(outcome.as_ref().is_err_and(|why| why.contains(advice)), "{outcome:?}");
    }

    #[test]
    fn the_tenant_itself_and_its_heirs_may_have_profiles() {
        assert_eq!(judge("acme", &settings(1, "active", &[]), "installation profiles"), Ok(Relation::Itself));
        assert_eq!(
            judge("acme", &settings(2, "active", &[("acme@1", false)]), "profiles tokens"),
            Ok(Relation::RestoredFrom)
        );
        assert_eq!(judge("copy", &settings(0, "suspended", &[("acme", true)]), "profiles"), Ok(Relation::RestoredFrom));
        assert_eq!(judge("copy", &settings(0, "active", &[]), "profiles legacy-restore"), Ok(Relation::RestoredFrom));
    }

    #[test]
    fn another_customer_never_gets_the_profiles() {
        expect_refusal(judge("acme", &settings(1, "active", &[]), "profiles"), "--as NAME");
        expect_refusal(judge("acme", &settings(2, "active", &[]), "installation profiles undo"), "--as NAME");
        expect_refusal(judge("acme", &settings(2, "active", &[]), "profiles legacy-stranger"), "--as NAME");
        expect_refusal(judge("copy", &settings(0, "active", &[("globex", true)]), "profiles"), "--as NAME");
        expect_refusal(judge("acme", &settings(2, "active", &[]), "tokens"), "--undo tenant:acme");
        assert_eq!(judge("acme", &settings(2, "active", &[]), "tokens undo"), Ok(Relation::Empty));
    }

    #[test]
    fn each_state_of_a_removal_has_its_own_advice() {
        expect_refusal(judge("acme", &settings(1, "removing", &[]), "installation profiles"), "tenants resume acme");
        expect_refusal(
            judge("acme", &settings(1, "erasing", &[]), "installation"),
            "wait until the erasure has finished",
        );
        assert_eq!(judge("acme", &settings(1, "removed", &[]), "installation"), Ok(Relation::Empty));
    }
}
