//! Takes the titles, limits and tokens of erased tenants out of the stored changes (docs/design/admin.md#removing-a-tenant).
//!
//! A change keeps its number, id and time, and still says what was done to which tenant.

use std::collections::BTreeSet;

use flamelake_model::{ErrorCode, StatusError};
use flamelake_wire::admin::TenantState;
use futures::future::try_join_all;

use crate::changes;
use crate::directory::TenantDirectory;
use crate::records::{Change, Records, TokenRecord};
use crate::token_keys::name_of;

/// A snapshot can be large, so few changes are held at once.
const CHANGES_AT_ONCE: u64 = 16;
/// Stands in an action for the name of a token.
const ERASED: &str = "(erased)";

impl TenantDirectory {
    /// Redacts the changes before the snapshot `snapshot_version`.
    ///
    /// Another compactor may rewrite the same change for another tenant, and one write could undo the other. So each pass covers all erased
    /// tenants, and the passes end only when one finds nothing to do.
    pub(crate) async fn redact_changes_before(&self, snapshot_version: u64) -> Result<(), StatusError> {
        loop {
            self.refresh().await?;
            let current = self.snapshot().records;
            let mut has_rewritten = false;
            for first in (1..snapshot_version).step_by(CHANGES_AT_ONCE as usize) {
                let versions = first..snapshot_version.min(first + CHANGES_AT_ONCE);
                let rewritten = try_join_all(versions.map(|version| self.redact_change(version, &current))).await?;
                has_rewritten |= rewritten.contains(&true);
            }
            if !has_rewritten {
                return Ok(());
            }
        }
    }

    /// Returns whether the change had anything to redact.
    async fn redact_change(&self, version: u64, current: &Records) -> Result<bool, StatusError> {
        let stored = match changes::read(&self.bucket, version).await {
            // A repair leaves lost and damaged changes behind.
            Err(error) if error.code == ErrorCode::DataLoss => return Ok(false),
            read => read?,
        };
        let redacted = redact(stored.clone(), current);
        if redacted != stored {
            changes::rewrite(&self.bucket, &redacted).await?;
        }
        Ok(redacted != stored)
    }
}

fn redact(mut change: Change, current: &Records) -> Change {
    let is_erased = |name: &str| current.tenants.get(name).is_some_and(|record| record.state >= TenantState::Erasing);
    for (_, record) in change.records.tenants.iter_mut().filter(|(name, _)| is_erased(name)) {
        record.title.clear();
        record.limits.clear();
        record.plan = None;
    }

    // An action is `tenant NAME: VERB LIMIT=VALUE…` or `token NAME: …`.
    let is_about_erased = find_tenants(&change.action).is_some_and(is_erased);
    if is_about_erased && let Some((before_values, _)) = change.action.split_once('=') {
        change.action = before_values.rsplit_once(' ').map_or(before_values, |(verb, _)| verb).to_owned();
    }
    let is_gone = |key: &String, token: &mut Option<TokenRecord>| match token {
        Some(token) => {
            let stays = current.tokens.get(key).and_then(Option::as_ref).is_some_and(|now| now.sha256 == token.sha256);
            !stays && token.tenants.iter().any(|name| is_erased(name))
        }
        None => is_about_erased || change.is_snapshot,
    };
    let gone: BTreeSet<_> = change.records.tokens.extract_if(.., is_gone).map(|(key, _)| key).collect();
    let after_name = |key: &String| change.action.strip_prefix(&format!("token {}: ", name_of(key)));
    if let Some(rest) = gone.iter().find_map(after_name) {
        change.action = format!("token {ERASED}: {rest}");
    }

    // A customer's changes are by `tenant NAME, NAME: TOKEN at ADDRESS`.
    if let Some(tenants) = find_tenants(&change.by).filter(|tenants| tenants.split(", ").any(is_erased)) {
        change.by = format!("tenant {tenants}: {ERASED}");
    }
    change
}

/// Returns the names in a text that begins with `tenant NAMES: `.
pub(crate) fn find_tenants(text: &str) -> Option<&str> {
    Some(text.strip_prefix("tenant ")?.split_once(": ")?.0)
}
