//! `compare`: whether code became more expensive between two times, versions or other label values.

use flamelake_client::compare::ComparisonSide;
use flamelake_comparison::compare::{
    Comparison, FunctionCostChange, FunctionWithTooFewProfiles, ProfileComparisonOptions, TrafficAdjustedCostChange,
};
use flamelake_config::parse_duration;
use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_wire::moment::{TimeError, TimeZone, parse_typed_time};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{By, ToolCall, limit};
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::Profiles;
use crate::quote::{escape, quote};
use crate::selection::{FilteredArgs, SelectionArgs, is_labels, replace_matchers, service_of};
use crate::source_locations::SourceLocations;
use crate::times::show_range;

const FUNCTIONS: usize = 10;
const FUNCTIONS_MAX: usize = 100;
/// The smallest cost difference at which a function is listed if it has too few profiles for a statistical test. The value is a fraction of
/// the baseline's total cost: 0.005 is 0.5 %.
const UNJUDGED_MIN: f64 = 0.005;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Compare {
    #[serde(flatten)]
    which: FilteredArgs,
    /// What to compare with. Labels: version="1.4.1". An earlier time: 1d (the same time of day yesterday), or 2026-11-21T15:00:00Z (from then on,
    /// equally long). Default: the time just before from.
    against: String,
    /// own (default): cost in functions themselves. total: with everything that they call.
    by: By,
    /// true: both sides did the same work (benchmarks), so any higher cost counts.
    same_load: bool,
    /// How many functions (default 10).
    limit: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for Compare {
    const NAME: &'static str = "compare";
    const TITLE: &'static str = "Compare";
    const ABOUT: &'static str = "\
        Whether code became more expensive between two times, versions or pods: the change of the total, of the work, and of each \
        function for the same work, beyond chance. Use it after a release, an alert or a rise in cost.";

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let after = self.which.resolve_profiles(context).await?;
        let before = choose_baseline(&self.against, &after, context.now_ms)?;
        let by = SelfOrTotal::from(self.by);
        let limit = limit(self.limit, FUNCTIONS, FUNCTIONS_MAX);
        let options =
            ProfileComparisonOptions { by, limit, same_load: self.same_load, ..ProfileComparisonOptions::default() };
        let [baseline, candidate] = [&before, &after]
            .map(|side| ComparisonSide { selector: side.selector.clone(), ranges_ms: vec![side.range] });
        let kind = self.which.name_kind(&after);
        let compared = context.client.fetch_profile_comparison(&kind, &baseline, &candidate, &after.stacks, &options);
        let (found, locations) = futures::join!(compared, context.locations(&after));
        let found = found?;
        let mut page = Page::new(self.max_bytes, link(&before, &after, by, self.same_load).to_url(&context.site));
        write_summary(&mut page, &found, &before, &after);
        let rows =
            |changes: &[FunctionCostChange]| changes.iter().map(|change| change_row(change, &locations)).collect();
        let left_out = found.changed_count - found.changed.len() + page.rows("changed", rows(&found.changed), 1.0);
        page.left_out("changed", left_out, "smaller changes are left out: raise limit or max_bytes.");
        if !found.uncertain.is_empty() {
            page.note(
                "The uncertain functions vary as much between pods or over time, so their differences may be chance.",
            );
            let left_out = page.rows("uncertain", rows(&found.uncertain), 1.0);
            page.left_out("uncertain", left_out, "uncertain functions are left out: raise max_bytes.");
        }
        write_untested(&mut page, &found, &locations);
        if found.left_out > 0 {
            page.note(&format!("{} functions cost too little to be tested.", found.left_out));
        }
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

/// Returns the profiles that serve as the baseline of a comparison. `text` is the tool's argument `against`, and `after` selects the
/// profiles that are compared with the baseline.
fn choose_baseline(text: &str, after: &Profiles, now_ms: i64) -> Result<Profiles, ToolError> {
    let [start, end] = after.range;
    let text = text.trim();
    let length = end - start;
    if is_labels(text) {
        let labels = replace_matchers(&after.labels, text)?;
        let service = service_of(&labels).unwrap_or_else(|| after.service.clone());
        let which = SelectionArgs { service: service.clone(), labels: labels.clone(), ..SelectionArgs::default() };
        return Ok(Profiles { selector: which.selector()?, service, labels, ..after.clone() });
    }
    let span =
        parse_duration(text.trim_end_matches("ago").trim()).and_then(|span| i64::try_from(span.as_millis()).ok());
    let start = match (text, span) {
        ("", _) => start - length,
        (_, Some(span)) => start - span,
        _ => parse_typed_time(text, now_ms, &TimeZone::UTC).map_err(|cause| {
            let wrong = quote(text);
            ToolError(match cause {
                TimeError::Invalid => format!(
                    "against {wrong} is neither a time nor a label: use 1d, 2026-11-21T15:00:00Z or version=\"1.4.1\""
                ),
                cause => format!("against {wrong} {cause}"),
            })
        })?,
    };
    Ok(Profiles { range: [start, start + length], ..after.clone() })
}

fn write_summary(page: &mut Page, found: &Comparison, before: &Profiles, after: &Profiles) {
    // The summary contains untrusted text from profiles. `quote` puts its function names in quotes. `escape` then makes the remaining text
    // safe, including the units, which also come from profiles.
    let summary = escape(&found.summarise(quote));
    page.line(&summary);
    let per = if found.per_profile { " per profile" } else { found.cost_scope_suffix() };
    for (title, name, profiles, side) in
        [("Before", "before", before, &found.baseline), ("After", "after", after, &found.candidate)]
    {
        let cost = format!("{}{per}", escape(&side.text));
        page.line(&format!("{title}: {}, {}: {cost}", escape(&profiles.selector), show_range(profiles.range)));
        page.fact(name, json!(cost));
    }
    page.notes(&found.notes);
    if found.tested > 0 {
        let sure = found.confidence * 100.0;
        page.line(&format!("{}, with {sure:.0} % confidence that none is named by chance.", found.format_headline()));
    }
    if !found.changed.is_empty() || !found.uncertain.is_empty() || found.tested == 0 {
        page.line(
            "Change in % of the baseline's total (its interval); relative; cost at the baseline's work; function.",
        );
    }
    page.fact("summary", json!(summary));
    for (name, change) in [
        ("total_change", found.total_change),
        ("work_change", found.work_change),
        ("same_work_change", found.same_work_change),
    ] {
        page.fact(name, json!(change.map(rounded)));
    }
    page.fact("confidence", json!(found.confidence));
    page.fact("tested", json!(found.tested));
}

/// Adds the functions that have too few profiles for a statistical test to the answer. Those with a large cost difference are listed, but
/// only if no significant change was found. All others are only counted.
fn write_untested(page: &mut Page, found: &Comparison, locations: &SourceLocations) {
    let large: Vec<&FunctionWithTooFewProfiles> =
        found.unjudged.iter().filter(|one| one.same_work.change.abs() >= UNJUDGED_MIN).collect();
    let mut listed = 0;
    if let Some(first) = large.first().filter(|_| found.changed.is_empty()) {
        page.note(&format!("The untested functions may differ by chance: {}.", escape(&first.reason)));
        let rows = large.iter().map(|one| untested_row(one, locations)).collect();
        listed = large.len() - page.rows("untested", rows, 1.0);
    }
    page.left_out(
        "untested",
        found.unjudged_count.saturating_sub(listed),
        "more functions could not be tested, for lack of profiles.",
    );
}

fn change_row(change: &FunctionCostChange, locations: &SourceLocations) -> Row {
    let TrafficAdjustedCostChange { low, high, .. } = change.same_work;
    let interval = format!(" ({:+.1} to {:+.1})", low * 100.0, high * 100.0);
    let mut row = row(&change.function, [change.baseline, change.candidate], &change.same_work, &interval, locations);
    row.json["p"] = json!(change.p_adjusted);
    row
}

fn untested_row(one: &FunctionWithTooFewProfiles, locations: &SourceLocations) -> Row {
    row(&one.function, [one.baseline, one.candidate], &one.same_work, "", locations)
}

fn row(
    name: &str,
    shares: [f64; 2],
    change: &TrafficAdjustedCostChange,
    interval: &str,
    locations: &SourceLocations,
) -> Row {
    let before = escape(&change.before);
    let after = escape(&change.after);
    let relative = change.format_relative_change();
    let text = format!(
        "{:+.1}{interval}; {relative}; {before} to {after}; {}{}",
        change.change * 100.0,
        quote(name),
        locations.at(name)
    );
    let json = json!({
        "function": escape(name), "same_work_change": rounded(change.change), "relative": change.relative.map(rounded),
        "share_before": rounded(shares[0]), "share_after": rounded(shares[1]), "before": before, "after": after,
        "at": locations.json(name),
    });
    Row { weight: change.change.abs(), text, json }
}

fn rounded(share: f64) -> f64 {
    (share * 1e4).round() / 1e4
}

fn link(before: &Profiles, after: &Profiles, by: SelfOrTotal, same_load: bool) -> Link {
    let [times_before, times_after] = [before, after].map(|side| side.range.map(|ms| ms.to_string()));
    let other_service = if before.service == after.service { "" } else { before.service.as_str() };
    Link::for_profiles("compare", &Profiles { labels: String::new(), ..after.clone() })
        .with("pane", "changes")
        .with("by", if by == SelfOrTotal::Own { "" } else { "total" })
        .with("load", if same_load { "same" } else { "" })
        .with("left.service", other_service)
        .with("left.filter", &before.labels)
        .with("left.from", &times_before[0])
        .with("left.until", &times_before[1])
        .with("right.filter", &after.labels)
        .with("right.from", &times_after[0])
        .with("right.until", &times_after[1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_side_is_a_time_or_labels() {
        const HOUR: i64 = 3_600_000;
        let now = 1_795_359_600_000;
        let after = Profiles {
            type_id: "t".to_owned(),
            selector: r#"{version="2",service_name="shop"}"#.to_owned(),
            service: "shop".to_owned(),
            labels: r#"version="2""#.to_owned(),
            range: [now - HOUR, now],
            ..Profiles::default()
        };
        let of = |text| choose_baseline(text, &after, now).unwrap();
        for (text, hours) in [("", 1), ("1d", 24), ("2h ago", 2), ("2026-11-22T12:00:00Z", 2), ("now-3h", 2)] {
            assert_eq!(of(text).range, after.range.map(|ms| ms - hours * HOUR), "{text}");
            assert_eq!(of(text).selector, after.selector);
        }
        let version = of(r#"version="1""#);
        assert_eq!((version.selector.as_str(), version.range), (r#"{version="1",service_name="shop"}"#, after.range));
        assert_eq!(of(r#"service_name="cart""#).service, "cart");
        assert!(choose_baseline("soon", &after, now).unwrap_err().0.contains("use 1d"));
    }
}
