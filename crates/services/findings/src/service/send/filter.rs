//! The findings that one receiver wants.

use flamelake_config::Limits;
use flamelake_detection::finding::{Finding, FindingKind};

/// Stands in a list of kinds for every finding with harm.
const HARM: &str = "harm";

/// A receiver's list of `kinds`.
#[derive(Clone, Debug)]
pub(super) struct ReceiverFilter {
    /// Whether it gets what the webhook gets, because it has no list.
    has_default: bool,
    has_harm: bool,
    kinds: Vec<FindingKind>,
}

impl Default for ReceiverFilter {
    fn default() -> Self {
        Self { has_default: true, has_harm: false, kinds: Vec::new() }
    }
}

impl ReceiverFilter {
    pub(super) fn parse(names: &[String]) -> Result<Self, String> {
        let (harm, kinds): (Vec<_>, Vec<_>) = names.iter().partition(|name| name.trim().eq_ignore_ascii_case(HARM));
        let kinds = kinds.into_iter().map(|name| parse_kind(name)).collect::<Result<_, _>>()?;
        Ok(Self { has_default: names.is_empty(), has_harm: !harm.is_empty(), kinds })
    }

    /// Lists the values that `kinds` may have.
    pub(super) fn list_names() -> impl Iterator<Item = &'static str> {
        FindingKind::ALL.map(FindingKind::name).into_iter().chain([HARM])
    }

    pub(super) fn add(&mut self, other: Self) {
        self.has_default |= other.has_default;
        self.has_harm |= other.has_harm;
        self.kinds.extend(other.kinds);
    }

    /// Whether a chat gets the answers to the team's own alerts. The team has asked for those, so the default has them.
    pub(super) fn includes_answers(&self) -> bool {
        self.has_default || self.kinds.contains(&FindingKind::Incident)
    }

    pub(super) fn includes(&self, finding: &Finding, limits: &Limits) -> bool {
        let kind = finding.kind;
        let is_default = kind != FindingKind::Advice && (limits.findings_notify_incidents || !kind.is_incident());
        self.has_default && is_default || self.has_harm && finding.harm.is_some() || self.kinds.contains(&kind)
    }
}

fn parse_kind(text: &str) -> Result<FindingKind, String> {
    let found = FindingKind::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(text.trim()));
    found.ok_or_else(|| {
        format!("{text:?} is not one of the kinds {}, {HARM}", FindingKind::ALL.map(FindingKind::name).join(", "))
    })
}
