//! `compare`: what changed between two times, versions or other label values, according to the server's statistical test.

use std::collections::BTreeMap;

use flamelake_analysis::compare::{Change, Comparison, UntestedFunction};
use flamelake_analysis::moment::moment_ms;
use flamelake_config::parse_duration;
use flamelake_model::function_series::FunctionValue;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{By, ToolCall, limit};
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::{Measure, Profiles, percent};
use crate::queries::{Functions, Grid};
use crate::quote::{escape, quote};
use crate::selection::{SelectionArgs, is_labels, replace_matchers, service_of};
use crate::source_locations::SourceLocations;
use crate::times::show_range;

const FUNCTIONS: usize = 10;
const FUNCTIONS_MAX: usize = 100;
/// The range of each side is divided into this many steps, to find out how much of it has profiles.
const STEPS: i64 = 60;
const STEP_MIN_MS: i64 = 15_000;
/// Untested functions are mentioned only if their share differs by at least this fraction.
const UNJUDGED_MIN: f64 = 0.005;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Compare {
    #[serde(flatten)]
    which: SelectionArgs,
    /// What to compare with. Labels: version="1.4.1". An earlier time: 1d (the same time of day yesterday), or 2026-11-21T15:00:00Z (from then on,
    /// equally long). Default: the time just before from.
    against: String,
    /// own (default): cost in functions themselves. total: with everything that they call.
    by: By,
    /// How many functions (default 10).
    limit: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

/// One side of the comparison, with what is needed to turn its sums into rates.
struct Side {
    profiles: Profiles,
    measure: Measure,
    /// The length of the part of the range that has profiles.
    covered_ms: i64,
    has_rates: bool,
    /// The sums of the functions that the answer lists.
    functions: BTreeMap<String, i64>,
    whole: i64,
}

impl ToolCall for Compare {
    const NAME: &'static str = "compare";
    const TITLE: &'static str = "Compare";
    const ABOUT: &'static str = "\
        What changed between two times, versions or label values of a service: the functions whose share of the \
        cost grew or shrank by more than chance explains, with confidence. Use it after a release, an alert or a \
        rise in cost.";

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        let after = self.which.resolve_profiles(context).await?;
        let before = choose_baseline(&self.against, &after, context.now_ms)?;
        let by = FunctionValue::from(self.by);
        let limit = limit(self.limit, FUNCTIONS, FUNCTIONS_MAX);
        let found = context.queries.compare([&before, &after], by, limit).await?;
        let mut unjudged = found.unjudged.clone();
        unjudged.retain(|one| (one.candidate - one.baseline).abs() >= UNJUDGED_MIN);
        // List untested functions only if the test found no changes.
        unjudged.truncate(if found.changed.is_empty() { limit } else { 0 });
        let names: Vec<&str> = found.changed.iter().map(|change| change.function.as_str()).collect();
        let names: Vec<&str> = names.into_iter().chain(unjudged.iter().map(|one| one.function.as_str())).collect();
        let pprof = context.queries.pprof(&after);
        let (before, after, pprof) = futures::join!(
            load_side(before, &names, by, context),
            load_side(after.clone(), &names, by, context),
            pprof
        );
        let (before, after, locations) =
            (before?, after?, pprof.map(|profile| SourceLocations::of(&profile)).unwrap_or_default());
        let mut page = Page::new(self.max_bytes, link(&before.profiles, &after.profiles, by).at(&context.site));
        write_summary(&mut page, &found, &before, &after);
        let changes = found.changed.iter().map(|change| change_row(change, &before, &after, &locations));
        let left_out = found.changed_count - found.changed.len() + page.rows("changed", changes.collect(), 1.0);
        if left_out > 0 {
            page.line(&format!("{left_out} smaller changes are left out: raise limit or max_bytes."));
        }
        if !unjudged.is_empty() {
            page.line("Not tested, for lack of profiles, so these differences may be chance:");
            page.line(&format!("({})", unjudged[0].reason));
            page.rows(
                "untested",
                unjudged.iter().map(|one| untested_row(one, &before, &after, &locations)).collect(),
                1.0,
            );
        }
        Ok(page.finish(context.queries.missing()))
    }
}

/// Derives the baseline from the argument `against`.
fn choose_baseline(text: &str, after: &Profiles, now_ms: i64) -> Result<Profiles, ApiError> {
    let ([start, end], text) = (after.range, text.trim());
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
        _ => moment_ms(text, now_ms, |_| 0).ok_or_else(|| {
            let wrong = quote(text);
            ApiError(format!(
                "against {wrong} is neither a time nor a label: use 1d, 2026-11-21T15:00:00Z or version=\"1.4.1\""
            ))
        })?,
    };
    Ok(Profiles { range: [start, start + length], ..after.clone() })
}

async fn load_side(profiles: Profiles, names: &[&str], by: FunctionValue, context: &Context) -> Result<Side, ApiError> {
    let (queries, grid) = (&context.queries, Grid::single_step(profiles.range));
    let steps = Grid::of(profiles.range, STEPS, STEP_MIN_MS);
    let which = Functions::Named(names.to_vec());
    let functions = async {
        match names.is_empty() {
            true => queries.functions(&profiles, &Functions::All, by, 1, grid, None).await,
            false => queries.functions(&profiles, &which, by, names.len(), grid, None).await,
        }
    };
    let (costs, series, count) =
        futures::try_join!(functions, queries.series(&profiles, None, steps, false), queries.count(&profiles))?;
    let filled = series.iter().flat_map(|one| &one.points).filter(|point| point.value > 0.0).count() as i64;
    let value = |cost: &crate::queries::FunctionCost| if by == FunctionValue::Own { cost.own() } else { cost.total() };
    Ok(Side {
        measure: profiles.measure(count, context.site.has_rates),
        covered_ms: (filled * steps.step_ms).clamp(1, profiles.length_ms()),
        has_rates: context.site.has_rates,
        functions: costs.functions.iter().map(|cost| (cost.function.clone(), value(cost))).collect(),
        whole: costs.total(),
        profiles,
    })
}

impl Side {
    /// Formats a sum so that sides of different length can be compared: as cores, as an average, or as a sum per minute.
    fn rate(&self, sum: i64) -> String {
        let value = self.measure.of(sum);
        if self.measure.is_state || !self.has_rates {
            return self.measure.show(value);
        }
        if self.measure.is_cpu() {
            return self.measure.rate(value, self.covered_ms);
        }
        format!("{}/min", self.measure.show(value * 60_000.0 / self.covered_ms as f64))
    }

    fn of(&self, function: &str) -> i64 {
        self.functions.get(function).copied().unwrap_or_default()
    }

    fn per_ms(&self) -> f64 {
        let value = self.measure.of(self.whole);
        if self.measure.is_state || !self.has_rates { value } else { value / self.covered_ms as f64 }
    }
}

fn write_summary(page: &mut Page, found: &Comparison, before: &Side, after: &Side) {
    let title = |side: &Side| format!("{}, {}", escape(&side.profiles.selector), show_range(side.profiles.range));
    page.line(&format!("Before: {}", title(before)));
    page.line(&format!("After: {}", title(after)));
    let change = if before.whole > 0 {
        format!(" ({:+.0} %)", (after.per_ms() / before.per_ms() - 1.0) * 100.0)
    } else {
        String::new()
    };
    page.line(&format!("Whole cost: {} before, {} after{change}.", before.rate(before.whole), after.rate(after.whole)));
    let sure = found.confidence * 100.0;
    page.line(&format!(
        "{} of {} tested functions have another share of the whole, with {sure:.0} % confidence that none is \
            named by chance.",
        found.changed_count, found.tested
    ));
    if !found.changed.is_empty() {
        page.line(
            "Change of the share in percentage points (its 95 % interval); share; cost; function. A share \
            also falls because others grow: the cost tells.",
        );
    }
    page.fact("confidence", json!(found.confidence));
    page.fact("tested", json!(found.tested));
    page.fact("before", json!(before.rate(before.whole)));
    page.fact("after", json!(after.rate(after.whole)));
}

fn change_row(change: &Change, before: &Side, after: &Side, locations: &SourceLocations) -> Row {
    let name = &change.function;
    let costs = [before, after].map(|side| side.rate(side.of(name)));
    let text = format!(
        "{:+.1} ({:+.1} to {:+.1}); {} to {}; {} to {}; {}{}",
        change.change * 100.0,
        change.change_low * 100.0,
        change.change_high * 100.0,
        percent(change.baseline, 1.0),
        percent(change.candidate, 1.0),
        costs[0],
        costs[1],
        quote(name),
        locations.at(name)
    );
    let json = json!({
        "function": escape(name), "share_before": rounded(change.baseline), "share_after": rounded(change.candidate),
        "p": change.p_adjusted, "before": costs[0], "after": costs[1], "at": locations.json(name),
    });
    Row { weight: change.change.abs(), text, json }
}

fn untested_row(one: &UntestedFunction, before: &Side, after: &Side, locations: &SourceLocations) -> Row {
    let name = &one.function;
    let costs = [before, after].map(|side| side.rate(side.of(name)));
    let (from, to) = (percent(one.baseline, 1.0), percent(one.candidate, 1.0));
    let text = format!("{from} to {to}; {} to {}; {}{}", costs[0], costs[1], quote(name), locations.at(name));
    let json = json!({
        "function": escape(name), "share_before": rounded(one.baseline), "share_after": rounded(one.candidate),
        "before": costs[0], "after": costs[1],
    });
    Row { weight: (one.candidate - one.baseline).abs(), text, json }
}

fn rounded(share: f64) -> f64 {
    (share * 1e4).round() / 1e4
}

fn link(before: &Profiles, after: &Profiles, by: FunctionValue) -> Link {
    let [times_before, times_after] = [before, after].map(|side| side.range.map(|ms| ms.to_string()));
    let other_service = if before.service == after.service { "" } else { before.service.as_str() };
    Link::of("compare", &Profiles { labels: String::new(), ..after.clone() })
        .with("pane", "changes")
        .with("by", if by == FunctionValue::Own { "" } else { "total" })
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
