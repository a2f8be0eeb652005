//! The words of a finding in a message or an alert. Long names are shortened, so that the figures always fit.

use flamelake_detection::finding::{Finding, format_utc_minute};
use flamelake_model::TenantId;
use reqwest::Url;

use crate::service::FindingsService;
use crate::service::keep::life::StoredFinding;

/// Maximum number of characters of a name. Names with generic types can be many kilobytes long.
pub(super) const NAME_CHARS_MAX: usize = 120;
/// Maximum number of characters of the sentences below a row.
const DETAILS_CHARS_MAX: usize = 700;

/// A finding or an answer as plain text. No text has a line break.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) line: String,
    pub(super) details: Vec<String>,
    pub(super) link: Option<Url>,
}

impl FindingsService {
    pub(super) fn write_row(&self, tenant: &TenantId, stored: &StoredFinding) -> Row {
        let finding = with_short_names(self.present(tenant, &stored.finding));
        let Finding { title, summary, change, cost_text, .. } = &finding;
        // A finding that an older release has stored has only a sentence.
        let line = match change.is_empty() {
            true => format!("{title}: {summary}"),
            false => finding.write_row(title, format_utc_minute),
        };
        let line = if cost_text.is_empty() { line } else { format!("{line}, {cost_text}") };
        Row {
            line: to_one_line(&line),
            details: (!change.is_empty()).then(|| to_one_line(summary)).into_iter().collect(),
            link: self.outbox.link_to(tenant, &stored.finding),
        }
    }
}

fn with_short_names(mut short: Finding) -> Finding {
    let files = short.place.iter_mut().map(|place| &mut place.file);
    for name in [&mut short.function, &mut short.title].into_iter().chain(&mut short.other_functions).chain(files) {
        let shortened = shorten(name, NAME_CHARS_MAX);
        if shortened != *name {
            short.summary = short.summary.replace(&*name, &shortened);
            *name = shortened;
        }
    }
    for frame in &mut short.path {
        *frame = shorten(frame, NAME_CHARS_MAX);
    }
    short.summary = shorten(&short.summary, DETAILS_CHARS_MAX);
    short
}

/// Leaves out the middle, because a name has its package at the start and its method at the end.
pub(crate) fn shorten(text: &str, chars_max: usize) -> String {
    let count = text.chars().count();
    if count <= chars_max {
        return text.to_owned();
    }
    let half = (chars_max - 1) / 2;
    text.chars().take(half).chain(['…']).chain(text.chars().skip(count - half)).collect()
}

pub(super) fn to_one_line(text: &str) -> String {
    text.replace(|char: char| char.is_control() || matches!(char, '\u{2028}' | '\u{2029}'), " ")
}
