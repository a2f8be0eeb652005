//! The key of a finding, which says what trouble it is an episode of (docs/design/life.md#keys-and-episodes).

use flamelake_detection::finding::{Finding, FindingKind, keep_environment_labels};
use flamelake_model::label_meaning::WellKnownLabelKind;
use xxhash_rust::xxh3::Xxh3;

/// How a verdict continues a stored incident. An earlier variant is the better fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Continuation {
    SameKey,
    /// Remove in 0.10.0: release 0.8.0 has stored the incident, and knew only a part of its environment.
    Inherited,
    /// The detector now blames a callee or a caller of the incident's function, for the same cost.
    SameCost,
}

/// Returns a hash of a service and a `subject`, such as a version or a function. It is the key of a finding of the slower check.
pub(crate) fn finding_id(kind: FindingKind, service: &str, subject: &str) -> String {
    hash([kind.name(), service, subject])
}

fn hash<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    let mut hash = Xxh3::new();
    for part in parts {
        hash.update(part.as_bytes());
        // Separate the parts with a byte that never occurs in UTF-8, so that `("ab", "c")` and `("a", "bc")` hash differently.
        hash.update(&[0xff]);
    }
    format!("{:016x}", hash.digest())
}

/// Gives a verdict its key. The slower check has put that into `id`, and knows the environment only by the labels.
pub(super) fn set_key(finding: &mut Finding) {
    if finding.kind.is_incident() {
        let trouble = [&finding.service, finding.trouble.name(), find_key_function(finding)];
        finding.key = hash(trouble.into_iter().chain(list_environment(finding)));
        return;
    }
    finding.environment = keep_environment_labels(&finding.labels);
    if finding.key.is_empty() {
        finding.key.clone_from(&finding.id);
    }
}

/// Returns the id of the episode that a verdict with a key opens. A regression belongs to one change of the code, so it has only one.
pub(super) fn write_episode_id(finding: &Finding, is_first: bool) -> String {
    match finding.kind {
        FindingKind::Regression => finding.key.clone(),
        kind if kind.is_incident() => hash([finding.key.as_str(), &finding.seen_ms.to_string()]),
        // Release 0.8.0 knows such a finding by this id, also during an upgrade and after a rollback.
        _ if is_first => finding.key.clone(),
        // A refresh of the same profiles must give the same id.
        _ => hash([finding.key.as_str(), &finding.since_ms.to_string()]),
    }
}

/// Restarts and outages are troubles of the pods. A function may explain them, but does not tell two of them apart.
pub(crate) fn find_key_function(finding: &Finding) -> &str {
    if finding.trouble.is_excess() { &finding.function } else { "" }
}

/// Lists the value for each meaning of a label, so that the key stays when an agent renames its labels. A missing one is empty.
fn list_environment(finding: &Finding) -> [&str; WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS.len()] {
    WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS.map(|kind| {
        let value = kind.label_names().iter().find_map(|name| finding.environment.get(*name));
        value.map_or("", String::as_str)
    })
}

/// Whether no label puts the two findings into different environments.
pub(super) fn may_share_environment(one: &Finding, other: &Finding) -> bool {
    let mut pairs = list_environment(one).into_iter().zip(list_environment(other));
    pairs.all(|(own, other)| own == other || own.is_empty() || other.is_empty())
}

/// Returns how the verdict `new` of the minute's check continues the incident `old`, or `None` if it is another trouble.
pub(crate) fn find_continuation(old: &Finding, new: &Finding) -> Option<Continuation> {
    if !old.kind.is_incident() || old.service != new.service || old.trouble != new.trouble {
        return None;
    }
    if !old.to_trouble().is_same(new.to_trouble()) {
        return None;
    }
    if list_environment(old) != list_environment(new) {
        return (old.pods == 0 && may_share_environment(old, new)).then_some(Continuation::Inherited);
    }
    let has_same_function = find_key_function(old) == find_key_function(new);
    Some(if has_same_function { Continuation::SameKey } else { Continuation::SameCost })
}
