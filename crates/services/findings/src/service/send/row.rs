//! The words of a finding in a message or an alert. Long names are shortened, so that the figures always fit.

use flamelake_detection::finding::{Finding, format_utc_minute};
use flamelake_model::TenantId;
use reqwest::Url;

use crate::service::FindingsService;
use crate::service::keep::coincidence::Explanation;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::firing::FiringAlert;
use crate::service::keep::life::StoredFinding;

/// Maximum number of characters of a name. Names with generic types can be many kilobytes long.
const NAME_CHARS_MAX: usize = 120;
/// Maximum number of characters of the sentences below a row.
const DETAILS_CHARS_MAX: usize = 700;

/// A finding as plain text, without line breaks.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) line: String,
    pub(super) details: Option<String>,
    pub(super) link: Option<Url>,
}

impl FindingsService {
    /// Writes the answer to one of the team's own alerts.
    pub(super) fn write_answer(&self, tenant: &TenantId, firing: &FiringAlert, document: &FindingsDocument) -> Row {
        let FiringAlert { name, service, namespace, finding, .. } = firing;
        let cause = finding.as_ref().and_then(|id| document.find(id)).map(Explanation::Finding);
        let explanation = cause.unwrap_or_else(|| document.explain(service, namespace, self.now_ms()));
        let text = explanation.describe(&shorten(service, NAME_CHARS_MAX), |stored| self.write_line(tenant, stored));
        let link = match explanation {
            Explanation::Finding(stored) => self.outbox.link_to(tenant, &stored.finding),
            _ => self.outbox.link_with(tenant, &[("view", "overview"), ("service", service)]),
        };
        Row { line: to_one_line(&format!("{name} {text}")), details: None, link }
    }

    pub(crate) fn write_line(&self, tenant: &TenantId, stored: &StoredFinding) -> String {
        self.write_row(tenant, stored).line
    }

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
            details: (!change.is_empty()).then(|| to_one_line(summary)),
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
