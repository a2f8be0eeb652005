//! Explains why a query has found nothing although its service has profiles, and suggests queries that have results.

use std::collections::BTreeSet;

use flamelake_config::find_most_similar;
use flamelake_detection::overview::{EmptyResultReason, ProfileQueryDescription, SuggestedQuery};
use flamelake_model::selector::{MatchOp, Matcher};
use flamelake_model::{StatusError, label_name};
use flamelake_query_frontend::request::Request;
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_readings::kind::{
    EquivalentProfileTypes, conventional_profile_type_id, group_equivalent_profile_types, is_well_known_kind,
    resolve_profile_types,
};
use flamelake_readings::topic::{ProfileCategory, group_types_for_overview, profile_kind_title};
use flamelake_readings::type_name::is_full_profile_type_id;
use flamelake_rpc::large_answers::run_blocking;
use flamelake_wire::request_id::TraceOrSpanId;

use super::source::{KindProfiles, keep_matchers, service_of, widen_to_service, write_labels};
use crate::Overviews;

/// The maximum number of alternative queries to suggest for an empty result, such as queries for other kinds of measurement.
const OFFERS_MAX: usize = 4;

fn id_of(matcher: &Matcher) -> Option<TraceOrSpanId> {
    let id = TraceOrSpanId::parse(matcher.value()).ok()?;
    (matcher.op() == MatchOp::Equal && id.label_name_and_value().0 == matcher.name()).then_some(id)
}

fn offer(text: String, kind: &str, selection: &Selection) -> SuggestedQuery {
    let to = ProfileQueryDescription {
        service: service_of(&selection.selector).unwrap_or_default(),
        kind: kind.to_owned(),
        labels: write_labels(selection),
        from_ms: selection.range.start().0,
        until_ms: selection.range.end().0,
        ..ProfileQueryDescription::default()
    };
    SuggestedQuery { text, to }
}

impl Overviews {
    /// Explains why a selection has no samples of `name`, which is a kind of measurement or a profile type.
    pub(crate) async fn explain_empty(
        &self,
        request: &Request,
        name: &str,
        selector: &str,
        range: (i64, i64),
    ) -> Result<EmptyResultReason, StatusError> {
        let Some(selection) = self.check_selection(request, selector, range.0, range.1).await? else {
            return Ok(Default::default());
        };
        let all_types = self.list_types(request, &widen_to_service(&selection)).await?;
        if all_types.is_empty() {
            return Ok(EmptyResultReason::default());
        }
        let Ok(types) = resolve_profile_types(name, &all_types) else { return Ok(EmptyResultReason::default()) };
        let kind = group_equivalent_profile_types(&all_types)
            .into_iter()
            .find(|kind| kind.types.iter().any(|id| types.contains(id)));
        let Some(kind) = kind else { return Box::pin(self.explain_type(request, name, &selection)).await };

        let series = keep_matchers(&selection, |matcher| id_of(matcher).is_none());
        let matching = self.list_types(request, &series).await?;
        if kind.types.iter().all(|id| !matching.contains(id)) {
            let source = Box::pin(self.open_source(request, kind, &series)).await?;
            return Box::pin(self.explain_labels(request, &source, &series, &matching)).await;
        }
        match selection.selector.matchers().iter().find_map(id_of) {
            Some(id) => Box::pin(self.explain_id(request, &id, &kind, &series)).await,
            None => Ok(EmptyResultReason::default()),
        }
    }

    async fn list_types(&self, request: &Request, selection: &Selection) -> Result<Vec<String>, StatusError> {
        Ok(self.list_values(request, selection, label_name::PROFILE_TYPE).await?.into_iter().collect::<Vec<_>>())
    }

    async fn list_values(
        &self,
        request: &Request,
        selection: &Selection,
        name: &str,
    ) -> Result<BTreeSet<String>, StatusError> {
        self.frontend.execute(request, Query::new(selection.clone(), kind::LabelValues { name: name.to_owned() })).await
    }

    /// Explains an empty result for a kind of measurement that the service does not send.
    async fn explain_type(
        &self,
        request: &Request,
        name: &str,
        selection: &Selection,
    ) -> Result<EmptyResultReason, StatusError> {
        let (sources, missing) = self.list_sources(request, selection).await?;
        let id = if is_full_profile_type_id(name) { name } else { conventional_profile_type_id(name) };
        let wanted = group_equivalent_profile_types(&[id.to_owned()]).remove(0);
        let is_known = is_full_profile_type_id(name) || is_well_known_kind(name);
        let mut text = format!(
            "There are no {} profiles in this range.",
            profile_kind_title(if is_known { &wanted.name } else { name })
        );
        if let Some(advice) =
            missing.iter().find(|kind| is_known && kind.topic == ProfileCategory::from_profile_types(&wanted))
        {
            text.clone_from(&advice.text);
        }
        let step = |source: &KindProfiles<'_>| SuggestedQuery {
            text: format!("Show {}", source.title()),
            to: source.destination(),
        };
        Ok(EmptyResultReason {
            reason: "no_type".to_owned(),
            text,
            steps: sources.iter().take(OFFERS_MAX).map(step).collect(),
        })
    }

    /// Explains an empty result that is caused by the label matchers. `matching` lists the profile types in which these matchers do find
    /// series.
    async fn explain_labels(
        &self,
        request: &Request,
        source: &KindProfiles<'_>,
        selection: &Selection,
        matching: &[String],
    ) -> Result<EmptyResultReason, StatusError> {
        let kind = &source.kind.name;
        let title = profile_kind_title(kind);
        let whole = widen_to_service(selection);
        let mut found = EmptyResultReason {
            reason: "no_match".to_owned(),
            text: format!("No {title} profile in this range has {}.", write_labels(selection)),
            steps: vec![offer(format!("Show {title} without the filter"), kind, &whole)],
        };
        if !source.absent_labels.is_empty() {
            let labels = source.absent_labels.join(" or ");
            "no_label".clone_into(&mut found.reason);
            found.text = format!("{title} profiles have no label {labels}, so they cannot be filtered by it.");
            found.steps =
                vec![SuggestedQuery { text: format!("Show {title} without that filter"), to: source.destination() }];
        } else if matching.is_empty() {
            for matcher in selection.selector.matchers().iter().filter(|matcher| matcher.op() == MatchOp::Equal) {
                let values = self.list_values(request, &whole, matcher.name()).await?;
                if values.contains(matcher.value()) {
                    continue;
                }
                let typed = matcher.value().to_owned();
                let find = move || find_most_similar(&typed, values.iter().map(String::as_str)).map(str::to_owned);
                let Some(near) = run_blocking(find).await? else { continue };
                let mut meant = keep_matchers(selection, |other| other != matcher);
                meant.selector = meant.selector.with_equal(matcher.name(), &near);
                found.steps.insert(0, offer(format!("Show {near} instead"), kind, &meant));
                break;
            }
        }
        let with_filter = |other: &EquivalentProfileTypes| {
            offer(format!("Show {} with this filter", profile_kind_title(&other.name)), &other.name, selection)
        };
        found.steps.extend(group_types_for_overview(matching).iter().take(OFFERS_MAX).map(with_filter));
        Ok(found)
    }

    /// Explains why a query for a trace or span id has no result. It suggests the services and kinds of measurement, such as CPU time, that
    /// do have samples with this id.
    async fn explain_id(
        &self,
        request: &Request,
        id: &TraceOrSpanId,
        kind: &EquivalentProfileTypes,
        selection: &Selection,
    ) -> Result<EmptyResultReason, StatusError> {
        let range = (selection.range.start().0, selection.range.end().0);
        let service = service_of(&selection.selector);
        let mut trace = Box::pin(self.find_trace(request, std::slice::from_ref(id), "{}", range)).await?;
        let mut parts = trace.parts.iter();
        let here =
            parts.find(|part| part.to.kind == kind.name && service.as_ref().is_none_or(|it| *it == part.to.service));
        let mut text = match here {
            Some(part) if part.first_ms >= range.0 => return Ok(EmptyResultReason::default()),
            Some(_) => "This request has samples in a profile that began before the range.".to_owned(),
            None => format!("This request has no {} samples here. {}", profile_kind_title(&kind.name), trace.summary),
        };
        if trace.parts.is_empty() {
            trace =
                Box::pin(self.find_trace(request, std::slice::from_ref(id), &selection.selector.to_string(), range))
                    .await?;
            text.clone_from(&trace.summary);
        }
        if let Some(advice) = trace.missing.iter().find(|advice| service.as_ref() == Some(&advice.service)) {
            text += &format!(" {}", advice.text);
        }
        let parts = trace.parts.into_iter().map(|part| SuggestedQuery {
            text: format!("Show its {} in {}", part.title, part.to.service),
            to: part.to,
        });
        let waits = trace.waits.into_iter().map(|lead| SuggestedQuery {
            text: format!("Show what {} waited for in {}", lead.to.service, lead.to.function),
            to: lead.to,
        });
        let mut steps: Vec<_> = parts.chain(waits).take(OFFERS_MAX).collect();
        steps.push(offer(format!("Show {} of all requests", profile_kind_title(&kind.name)), &kind.name, selection));
        Ok(EmptyResultReason { reason: "no_samples".to_owned(), text, steps })
    }
}
