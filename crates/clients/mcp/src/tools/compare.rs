//! `compare`: what changed between two times, versions or other label values, according to the server's statistical test.

use flamelake_analysis::compare::{Change, Comparison, UntestedFunction};
use flamelake_analysis::moment::moment_ms;
use flamelake_analysis::report::Report;
use flamelake_client::readings::{Part, ReadingsRequest};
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
use crate::profiles::{Profiles, percent};
use crate::quote::{escape, quote};
use crate::selection::{SelectionArgs, is_labels, replace_matchers, service_of};
use crate::source_locations::SourceLocations;
use crate::times::show_range;

const FUNCTIONS: usize = 10;
const FUNCTIONS_MAX: usize = 100;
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

/// One side of the comparison.
struct Side {
    profiles: Profiles,
    report: Report,
    by: FunctionValue,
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
        let pprof = context.queries.locations(&after);
        let (before, after, pprof) = futures::join!(
            load_side(before, &names, by, context),
            load_side(after.clone(), &names, by, context),
            pprof
        );
        let (before, after, locations) = (before?, after?, pprof);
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
    let functions = names.iter().map(|name| (*name).to_owned()).collect();
    let request = ReadingsRequest { include: vec![Part::Functions], functions, ..profiles.request() };
    Ok(Side { report: context.queries.report(&request).await?, profiles, by })
}

impl Side {
    fn cost(&self, function: &str) -> String {
        let row = self.report.functions.iter().find(|row| row.function == function);
        escape(row.map_or("0", |row| if self.by == FunctionValue::Own { &row.own.text } else { &row.total.text }))
    }
}

fn write_summary(page: &mut Page, found: &Comparison, before: &Side, after: &Side) {
    let title = |side: &Side| format!("{}, {}", escape(&side.profiles.selector), show_range(side.profiles.range));
    page.line(&format!("Before: {}", title(before)));
    page.line(&format!("After: {}", title(after)));
    let change = if before.report.total.value > 0.0 {
        format!(" ({:+.0} %)", (after.report.total.value / before.report.total.value - 1.0) * 100.0)
    } else {
        String::new()
    };
    page.line(&format!(
        "Whole cost: {} before, {} after{change}.",
        escape(&before.report.total.text),
        escape(&after.report.total.text)
    ));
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
    page.fact("before", json!(escape(&before.report.total.text)));
    page.fact("after", json!(escape(&after.report.total.text)));
}

fn change_row(change: &Change, before: &Side, after: &Side, locations: &SourceLocations) -> Row {
    let name = &change.function;
    let costs = [before, after].map(|side| side.cost(name));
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
    let costs = [before, after].map(|side| side.cost(name));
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
