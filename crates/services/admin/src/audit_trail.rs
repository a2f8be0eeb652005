//! Lists the stored changes: all of them for an operator, and only its own for a customer (docs/design/admin.md#the-audit-trail).

use std::collections::BTreeSet;

use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_rpc::ManageableTenants;
use flamelake_wire::admin::{AdminAuditEntry, AdminChangeList};
use futures::future::join_all;

use crate::changes;
use crate::copy::RESTORE_AUTHOR;
use crate::directory::ALL_TENANTS;
use crate::records::{Change, Records};
use crate::redaction::find_tenants;
use crate::service::AdminService;

const CHANGES_PER_PAGE: usize = 50;
/// Maximum number of changes that one request reads in search of a tenant's own.
const READS_MAX: u64 = 500;

impl AdminService {
    /// Lists the newest changes below the version `before`. With `only`, it lists those that concern no other tenants than these.
    pub(crate) async fn list_changes(
        &self,
        reader: &ManageableTenants,
        only: Option<&[TenantId]>,
        before: Option<u64>,
    ) -> Result<AdminChangeList, StatusError> {
        let directory = &self.deps.directory;
        let lives: Option<BTreeSet<_>> =
            only.map(|tenants| tenants.iter().map(|tenant| directory.life_of(tenant).to_string()).collect());
        let end = (directory.version().unwrap_or(0) + 1).min(before.unwrap_or(u64::MAX));
        let versions: Vec<_> = (end.saturating_sub(READS_MAX).max(1)..end).rev().collect();
        let mut listed = Vec::new();
        let mut oldest_read = end;
        for some in versions.chunks(CHANGES_PER_PAGE) {
            let reads = join_all(some.iter().map(|version| changes::read(&self.bucket, *version))).await;
            for (&version, read) in some.iter().zip(reads) {
                if listed.len() < CHANGES_PER_PAGE {
                    listed.extend(to_entry(version, read, reader, lives.as_ref())?);
                    oldest_read = version;
                }
            }
            if listed.len() == CHANGES_PER_PAGE {
                break;
            }
        }
        Ok(AdminChangeList { changes: listed, next_before: (oldest_read > 1).then_some(oldest_read) })
    }
}

/// Returns `None` if the change is not one of `lives`.
fn to_entry(
    version: u64,
    read: Result<Change, StatusError>,
    reader: &ManageableTenants,
    lives: Option<&BTreeSet<String>>,
) -> Result<Option<AdminAuditEntry>, StatusError> {
    let change = match read {
        Ok(change) => change,
        Err(error) if error.code == ErrorCode::DataLoss => {
            return Ok(lives.is_none().then_some(AdminAuditEntry {
                version,
                at_ms: None,
                by: None,
                action: error.message,
            }));
        }
        Err(error) => return Err(error),
    };
    if lives.is_some_and(|lives| !is_visible(&change, lives)) {
        return Ok(None);
    }
    // The action of a restore can name the tenant that the profiles came from.
    let hides_action = change.by == RESTORE_AUTHOR && matches!(reader, ManageableTenants::Only(_));
    let action = if hides_action { "restore from a backup".to_owned() } else { change.action };
    Ok(Some(AdminAuditEntry { version, at_ms: Some(change.at_ms), by: Some(show_author(&change.by, reader)), action }))
}

fn is_visible(change: &Change, lives: &BTreeSet<String>) -> bool {
    let is_own = |audience: &str| audience.split(',').all(|life| life != ALL_TENANTS && lives.contains(life));
    if !change.audiences.is_empty() {
        return change.audiences.iter().any(|audience| is_own(audience));
    }
    // Releases up to 0.8.0 recorded no audiences. Where their changes have no life number, only a name's first life sees them.
    if change.is_snapshot {
        return find_tenants(&change.action).is_some_and(is_own);
    }
    change.records.list_audiences(&Records::default()).iter().any(|audience| is_own(audience))
}

/// Returns the author of a change as `reader` may see it. A customer learns neither the names and addresses of operators, nor other tenants.
pub(crate) fn show_author(by: &str, reader: &ManageableTenants) -> String {
    let ManageableTenants::Only(own) = reader else { return by.to_owned() };
    let is_own = |name: &str| own.iter().any(|tenant| tenant.as_str() == name);
    match find_tenants(by) {
        Some(tenants) if tenants.split(", ").all(is_own) => by.to_owned(),
        Some(_) => "an administrator of several tenants".to_owned(),
        None if by.is_empty() => String::new(),
        None => "the operator".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::TenantRecord;

    fn texts(words: &str) -> BTreeSet<String> {
        words.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn a_customer_sees_only_changes_that_are_all_its_own() {
        for (audiences, lives, expected) in [
            ("acme", "acme", true),
            ("acme globex", "acme", true),
            ("acme,globex", "acme", false),
            ("acme,globex", "acme globex", true),
            ("acme", "acme@1", false),
            ("*", "*", false),
        ] {
            let change = Change { audiences: texts(audiences), ..Change::default() };
            assert_eq!(is_visible(&change, &texts(lives)), expected, "{audiences} for {lives}");
        }
    }

    #[test]
    fn a_snapshot_of_an_earlier_release_is_visible_only_to_the_tenant_that_it_changed() {
        let tenants = ["acme", "globex"].map(|name| (name.to_owned(), TenantRecord::default()));
        let records = Records { tenants: tenants.into(), ..Records::default() };
        let change =
            Change { action: "tenant acme: suspend".to_owned(), is_snapshot: true, records, ..Change::default() };
        assert_eq!(["acme", "globex", "acme@1"].map(|life| is_visible(&change, &texts(life))), [true, false, false]);
    }

    #[test]
    fn a_customer_sees_only_its_own_authors() {
        let reader = ManageableTenants::Only(vec![TenantId::parse("acme").unwrap()]);
        let authors = ["tenant acme: ci at 10.0.0.1", "tenant acme, globex: ci at 10.0.0.1", "root at 10.0.0.2"];
        assert_eq!(
            authors.map(|by| show_author(by, &reader)),
            [authors[0], "an administrator of several tenants", "the operator"]
        );
    }
}
