//! Writes the text of a message in Slack's format, which Mattermost and Discord take too. Names from profiles stay text.
//!
//! Lengths are in bytes, which are never fewer than the characters that a chat counts.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::TenantId;
use serde_json::{Value, json};

use super::notification::PendingNotification;
use super::row::Row;
use crate::service::keep::delivery::Delivery;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::firing::FiringAlert;
use crate::service::keep::life::StoredFinding;

/// The room that a message keeps for its last line, which counts what follows.
const FOOTER_LENGTH: usize = 60;
/// A longer link is left out, so that one finding fits into the shortest message.
const LINK_LENGTH_MAX: usize = 600;

/// The notification about one finding, or the answer to one alert.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) tenant: TenantId,
    pub(super) delivery: Delivery,
    notification: PendingNotification,
    has_harm: bool,
    is_incident: bool,
    /// Both begin with a line break.
    line: String,
    details: String,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) entries: Vec<Entry>,
    /// The entries that do not fit.
    pub(super) rest: Vec<Entry>,
}

impl Entry {
    pub(super) fn new(
        tenant: &TenantId,
        notification: PendingNotification,
        stored: &StoredFinding,
        row: Row,
        now_ms: i64,
    ) -> Self {
        let start = match (notification, stored.finding.ending) {
            (PendingNotification::Open, _) => "•".to_owned(),
            (PendingNotification::Worse, _) => "• Much worse:".to_owned(),
            (PendingNotification::End, Some(ending)) => format!("✓ Resolved, {}:", ending.describe()),
            (PendingNotification::End, None) => "✓ Resolved:".to_owned(),
        };
        let line = write_line(&start, &row);
        let details = if notification == PendingNotification::End { String::new() } else { write_details(&row) };
        Self {
            tenant: tenant.clone(),
            delivery: Delivery::Finding {
                id: stored.finding.id.clone(),
                logged: notification.to_log_entry(stored, now_ms),
                change: stored.finding.describe_change(),
                labels: None,
            },
            notification,
            has_harm: stored.finding.harm.is_some(),
            is_incident: stored.finding.kind.is_incident(),
            line,
            details,
        }
    }

    /// The team's own alert shows that there is harm, so its answer is as urgent.
    pub(super) fn from_answer(tenant: &TenantId, firing: &FiringAlert, document: &FindingsDocument, row: &Row) -> Self {
        // A finding that has been erased meanwhile has no figures.
        let describe = |id: &String| document.find(id).map(|it| it.finding.describe_change()).unwrap_or_default();
        Self {
            tenant: tenant.clone(),
            delivery: Delivery::Answer {
                id: firing.to_id(),
                is_revised: firing.is_revised,
                cause: firing.finding.as_ref().map(describe),
            },
            notification: PendingNotification::Open,
            has_harm: true,
            is_incident: true,
            line: write_line("•", row),
            details: write_details(row),
        }
    }
}

fn write_line(start: &str, row: &Row) -> String {
    let link = row.link.as_ref().map(|link| format!(" <{}|Evidence>", link.as_str().replace('&', "&amp;")));
    let link = link.filter(|link| link.len() <= LINK_LENGTH_MAX).unwrap_or_default();
    format!("\n{start} {}{link}", escape(&row.line))
}

fn write_details(row: &Row) -> String {
    row.details.iter().map(|line| format!("\n   {}", escape(line))).collect()
}

impl Message {
    /// Chooses the most urgent entries that fit into `length_max`, and at least one. Rows take precedence over their details.
    pub(super) fn compose(entries: Vec<Entry>, length_max: usize) -> Self {
        let mut entries = sort_by_urgency(entries);
        if count_fitting(&entries, length_max) < entries.len() {
            for entry in &mut entries {
                entry.details.clear();
            }
        }
        let count = count_fitting(&entries, length_max).max(1).min(entries.len());
        let rest = entries.split_off(count);
        entries.sort_by(|left, right| left.tenant.cmp(&right.tenant));
        Self { entries, rest }
    }

    pub(super) fn write(&self) -> String {
        let mut parts = Vec::new();
        for entries in self.entries.chunk_by(|left, right| left.tenant == right.tenant) {
            let lines = entries.iter().flat_map(|entry| [entry.line.as_str(), &entry.details]);
            parts.push(write_heading(&entries[0]) + &lines.into_iter().collect::<String>());
        }
        let waiting = self.rest.len();
        parts.extend((waiting > 0).then(|| format!("{waiting} more will follow.")));
        parts.join("\n")
    }

    pub(super) fn to_body(text: &str) -> Value {
        json!({"text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false})
    }
}

/// Ends come last. Harm comes first, and then the other incidents. Within these groups the tenants take turns, so that a large one cannot fill every message.
fn sort_by_urgency(entries: Vec<Entry>) -> Vec<Entry> {
    let mut counts = BTreeMap::<_, usize>::new();
    let mut ranked = Vec::new();
    for entry in entries {
        let group = (entry.notification == PendingNotification::End, !entry.has_harm, !entry.is_incident);
        let count = counts.entry((group, entry.tenant.clone())).or_default();
        *count += 1;
        ranked.push(((group, *count), entry));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, entry)| entry).collect()
}

fn count_fitting(entries: &[Entry], length_max: usize) -> usize {
    let mut tenants = BTreeSet::new();
    let mut length = FOOTER_LENGTH;
    for (count, entry) in entries.iter().enumerate() {
        if tenants.insert(&entry.tenant) {
            length += write_heading(entry).len() + 1;
        }
        length += entry.line.len() + entry.details.len();
        if length > length_max {
            return count;
        }
    }
    entries.len()
}

/// Returns the line above a tenant's `first` entry.
fn write_heading(first: &Entry) -> String {
    let is_update = first.notification == PendingNotification::End || matches!(first.delivery, Delivery::Answer { .. });
    let (headline, preposition) = if is_update { ("has an update", "for") } else { ("found something", "in") };
    // Users of a server without multi-tenancy do not know this tenant.
    match first.tenant == TenantId::anonymous() {
        true => format!("Flamelake {headline}:"),
        false => format!("Flamelake {headline} {preposition} tenant {}:", first.tenant),
    }
}

/// Slack has its mentions and links in angle brackets. Mattermost and Discord also act on `@channel` and `[text](url)`, and have no escape
/// that Slack would hide. So an invisible space breaks those up.
fn escape(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('@', "@\u{200b}").replace("](", "]\u{200b}(")
}
