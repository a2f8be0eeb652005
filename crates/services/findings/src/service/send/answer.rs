//! The words and the link of the answer to one of the team's own alerts. It never says that a change has caused the alert.

use flamelake_detection::finding::format_utc_minute;
use flamelake_detection::incident::changes::{ChangeRanking, ChangeWindow};
use flamelake_detection::overview::ProfileQueryDescription;
use flamelake_model::TenantId;
use reqwest::Url;

use super::row::{NAME_CHARS_MAX, Row, shorten, to_one_line};
use crate::service::FindingsService;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::firing::FiringAlert;

impl FindingsService {
    /// The first line has the first change. The lines below have the others, the finding about them, and what the profiles cannot show.
    pub(super) fn write_answer(&self, tenant: &TenantId, firing: &FiringAlert, document: &FindingsDocument) -> Row {
        let FiringAlert { name, subject, ranking, finding, .. } = firing;
        let changes = ranking.as_ref().map_or(&[][..], |ranking| &ranking.changes);
        let others = changes.iter().skip(1).map(|change| format!("Also: {}", change.write_row(format_utc_minute)));
        let mut details: Vec<_> = others.collect();
        let finding = finding.as_ref().and_then(|id| document.find(id));
        details.extend(finding.map(|stored| format!("Open finding: {}", self.write_row(tenant, stored).line)));
        details.extend(ranking.iter().filter(|_| !changes.is_empty()).flat_map(ChangeRanking::describe_blind_spots));

        let link = match changes.first() {
            Some(change) if change.to.is_comparison() => {
                self.link_with_values(tenant, &list_comparison_parameters(&change.to))
            }
            _ => self.link_to_overview(tenant, firing),
        };
        Row {
            line: to_one_line(&describe_ranking(name, &subject.service, ranking.as_ref())),
            details: details.iter().map(|line| to_one_line(line)).collect(),
            link,
        }
    }

    fn link_to_overview(&self, tenant: &TenantId, firing: &FiringAlert) -> Option<Url> {
        let window @ ChangeWindow { until_ms, .. } = firing.to_window(firing.ranked_ms.unwrap_or(firing.received_ms));
        let parameters = [
            ("view", "overview".to_owned()),
            ("service", firing.subject.service.clone()),
            ("filter", firing.subject.write_labels()),
            ("from", window.span().from_ms.to_string()),
            ("until", until_ms.to_string()),
        ];
        self.link_with_values(tenant, &parameters)
    }

    fn link_with_values(&self, tenant: &TenantId, parameters: &[(&str, String)]) -> Option<Url> {
        let given = parameters.iter().filter(|(_, value)| !value.is_empty());
        self.outbox.link_with(tenant, &given.map(|(name, value)| (*name, value.as_str())).collect::<Vec<_>>())
    }
}

/// Returns the parameters with which the web UI opens a comparison. The times are absolute, so that the link shows the same when it is opened later.
fn list_comparison_parameters(to: &ProfileQueryDescription) -> Vec<(&'static str, String)> {
    let from_ms = to.baseline_from_ms.unwrap_or(to.from_ms);
    let mut parameters = vec![
        ("view", "compare".to_owned()),
        ("sort", "change".to_owned()),
        ("service", to.service.clone()),
        ("type", to.kind.clone()),
        ("stacks", to.stacks.clone()),
        ("func", to.function.clone()),
        ("from", from_ms.to_string()),
        ("until", to.until_ms.to_string()),
    ];
    match to.baseline_until_ms {
        // A side takes its other end from the whole range.
        Some(end_ms) => parameters.extend([
            ("filter", to.labels.clone()),
            ("left.until", end_ms.to_string()),
            ("right.from", to.from_ms.to_string()),
        ]),
        None => parameters.extend([("left.filter", to.baseline.clone()), ("right.filter", to.labels.clone())]),
    }
    parameters
}

/// Returns the first line of the answer to the alert `name`. Without a `ranking`, the profiles could not be read.
pub(crate) fn describe_ranking(name: &str, service: &str, ranking: Option<&ChangeRanking>) -> String {
    let service = shorten(service, NAME_CHARS_MAX);
    let Some(ranking) = ranking else { return format!("{name} is about {service}, whose profiles could not be read.") };
    if let Some(first) = ranking.changes.first() {
        return format!("{name} coincides with {service} · {}", first.write_row(format_utc_minute));
    }
    let calm = format!("{name} is about {service}, and {}.", ranking.describe_calm());
    [calm].into_iter().chain(ranking.describe_blind_spots()).collect::<Vec<_>>().join(" ")
}

/// Prepares a ranking for being stored and sent, because names can be many kilobytes long.
pub(crate) fn shorten_names(mut ranking: ChangeRanking) -> ChangeRanking {
    ranking.notes.clear();
    for change in &mut ranking.changes {
        if change.to.function.chars().count() > NAME_CHARS_MAX {
            change.to.function.clear();
        }
        let files = change.place.iter_mut().map(|place| &mut place.file);
        let names = [&mut change.function, &mut change.version, &mut change.title].into_iter().chain(files);
        for name in names.chain(&mut change.path).chain(&mut change.pods) {
            *name = shorten(name, NAME_CHARS_MAX);
        }
    }
    ranking
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_has_absolute_times_and_either_two_times_or_two_selections() {
        let write = |to: &ProfileQueryDescription| {
            let given = list_comparison_parameters(to).into_iter().skip(2).filter(|(_, value)| !value.is_empty());
            given.map(|(name, value)| format!("{name}:{value}")).collect::<Vec<_>>().join(" ")
        };
        let to =
            ProfileQueryDescription { labels: "pod=a".to_owned(), from_ms: 30, until_ms: 40, ..Default::default() };
        let of_times =
            ProfileQueryDescription { baseline_from_ms: Some(10), baseline_until_ms: Some(20), ..to.clone() };
        assert_eq!(write(&of_times), "from:10 until:40 filter:pod=a left.until:20 right.from:30");
        let of_pods = ProfileQueryDescription { baseline: "pod!=a".to_owned(), ..to };
        assert_eq!(write(&of_pods), "from:30 until:40 left.filter:pod!=a right.filter:pod=a");
    }
}
