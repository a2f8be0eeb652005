//! Formats the overview of a service, its changes and the samples of a trace for the terminal. All sentences come from the server.

use flamelake_client::overview::shell_command_for_query;
use flamelake_detection::finding::describe_period;
use flamelake_detection::incident::changes::ChangeRanking;
use flamelake_detection::overview::{
    EndpointOrPodCosts, FunctionWithHottestLine, Lead, ProfileTypeOverview, ProfilingSetupHint,
    ServiceOverviewResponse, TraceReport,
};
use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_readings::topic::profile_kind_title;

use super::canvas::{VALUE_COLUMNS, value_columns};
use super::findings::{finding, release};
use super::terminal::Screen;
use crate::time::{Zone, show_range};

const BOLD: &str = "\x1b[1m";
/// Number of functions shown for each kind of profile, such as CPU or memory.
const FUNCTIONS: usize = 3;
const CHART_COLUMNS: usize = 40;

/// Draws the overview of a service. `links` has the web UI link of each finding, in the same order.
pub(crate) fn draw_overview(
    overview: &ServiceOverviewResponse,
    links: &[String],
    zone: Zone,
    screen: &Screen,
) -> String {
    let range = show_range([overview.from_ms, overview.until_ms]);
    let mut parts = vec![heading(&format!("{}, {range}", overview.service), screen)];
    parts.extend(overview.findings.iter().zip(links).map(|(one, link)| finding(one, link, zone, screen)));
    parts.extend(overview.list_notable_releases().map(|it| release(it, zone, screen)));
    let unlisted = overview.leads.iter().filter(|lead| lead.finding.is_empty());
    parts.extend(unlisted.map(|lead| draw_lead(lead, Some(zone), screen)));
    if overview.leads.is_empty() && !overview.compared.is_empty() {
        parts.push(screen.paragraph(&overview.describe_calm(), 0));
    }
    parts.extend(overview.kinds.iter().map(|kind| draw_kind(kind, zone, screen)));
    parts.push(draw_costs("Endpoints, mean of the range", &overview.endpoints, screen));
    parts.push(draw_costs("Pods, mean of the range", &overview.pods, screen));
    parts.push(draw_remarks(&overview.missing, &overview.notes, screen));
    join(parts)
}

/// Draws the changes of a service, each with the command that shows it.
pub(crate) fn draw_changes(ranking: &ChangeRanking, zone: Zone, screen: &Screen) -> String {
    let title = format!("What has changed in {} at {}", ranking.service, zone.show_minute(ranking.since_ms));
    let mut parts = vec![heading(&title, screen)];
    for (number, change) in (1..).zip(&ranking.changes) {
        let row = format!("{number}. {}", change.write_row(|ms| zone.show_minute(ms)));
        parts.push(heading(&row, screen) + &line(&shell_command_for_query(&change.to), screen));
    }
    parts.push(screen.paragraph(&ranking.summary, 0) + &draw_remarks(&[], &ranking.notes, screen));
    join(parts)
}

pub(crate) fn draw_trace(report: &TraceReport, screen: &Screen) -> String {
    let title = heading(&format!("Result for {}", report.describe_id()), screen);
    let mut parts = vec![title + &screen.paragraph(&report.summary, 0)];
    for part in &report.parts {
        let facts = [&part.to.service, &part.endpoint, &part.pod].map(String::as_str).into_iter();
        let facts = facts.filter(|fact| !fact.is_empty()).collect::<Vec<_>>().join(", ");
        let title = heading(&format!("{facts}: {} {}", part.title, part.text), screen);
        parts.push(
            title
                + &draw_functions(&part.functions, &part.value_unit, screen)
                + &line(&shell_command_for_query(&part.to), screen),
        );
    }
    parts.extend(report.waits.iter().map(|lead| draw_lead(lead, None, screen)));
    parts.push(draw_remarks(&report.missing, &report.notes, screen));
    join(parts)
}

fn join(mut parts: Vec<String>) -> String {
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

fn heading(text: &str, screen: &Screen) -> String {
    screen.paint(BOLD, &screen.escape_name(text)) + "\n"
}

/// An indented line that is never wrapped, so that it can be copied.
fn line(text: &str, screen: &Screen) -> String {
    format!("  {}\n", screen.escape_name(text))
}

fn draw_lead(lead: &Lead, zone: Option<Zone>, screen: &Screen) -> String {
    let place = lead.place.as_ref().map(|place| line(&place.to_string(), screen)).unwrap_or_default();
    let show = |time_ms: Option<i64>| zone.zip(time_ms).map(|(zone, ms)| zone.show_minute(ms));
    let period = show(lead.since_ms).map(|since| describe_period(&since, show(lead.ended_ms).as_deref()));
    let harm = lead.harm.map_or("", |harm| harm.describe());
    let columns = [&lead.to.service, harm, &lead.to.function, &lead.change, &period.unwrap_or_default()];
    let row = columns.into_iter().filter(|column| !column.is_empty()).collect::<Vec<_>>().join(" · ");
    let title = heading(&format!("{row} ({})", lead.kind.name().replace('_', "-")), screen);
    title + &screen.paragraph(&lead.text, 2) + &place + &line(&shell_command_for_query(&lead.to), screen)
}

fn draw_kind(kind: &ProfileTypeOverview, zone: Zone, screen: &Screen) -> String {
    let format = |value| format_aggregated_value(value, &kind.total.value_unit);
    let mut out = heading(&format!("{}: {}", kind.title, kind.summarise()), screen);
    out += &format!("  {}\n", draw_chart(&kind.series, screen));
    if let Some((usual, deviation)) = kind.usual.zip(kind.deviations.first()) {
        let since = zone.show_minute(deviation.from_ms);
        out += &line(&format!("{} from {since}, usually {}", format(deviation.value), format(usual)), screen);
    }
    if !kind.grown_heading.is_empty() {
        out += &line(&format!("{}:", kind.grown_heading), screen);
    }
    out + &draw_functions(kind.choose_functions(), &kind.total.value_unit, screen)
}

/// Draws a time series as a sparkline. If one column covers several values, it shows their maximum, so that a spike stays visible.
fn draw_chart(series: &[Option<f64>], screen: &Screen) -> String {
    let levels: Vec<_> = screen.symbol("▁▂▃▄▅▆▇█", "_.-=*#").chars().collect();
    let highest_of = |steps: &[Option<f64>]| steps.iter().flatten().copied().reduce(f64::max);
    let highest = highest_of(series).unwrap_or_default().max(f64::MIN_POSITIVE);
    let level_of = |value: f64| levels[(value / highest * (levels.len() - 1) as f64).round() as usize];
    let columns = series.chunks(series.len().div_ceil(CHART_COLUMNS).max(1));
    columns.map(|steps| highest_of(steps).map_or(' ', level_of)).collect()
}

fn draw_functions(functions: &[FunctionWithHottestLine], unit: &str, screen: &Screen) -> String {
    let width = value_columns(functions.iter().take(FUNCTIONS).map(|it| &it.text)).max(VALUE_COLUMNS);
    let draw = |it: &FunctionWithHottestLine| {
        let place = it.place.as_ref().map(|place| format!("  {place}")).unwrap_or_default();
        let before =
            it.before.map(|cost| format!("  (before: {})", format_aggregated_value(cost, unit))).unwrap_or_default();
        line(&format!("{:>width$}  {}{place}{before}", it.text, it.function), screen)
    };
    functions.iter().take(FUNCTIONS).map(draw).collect()
}

fn draw_costs(title: &str, rows: &[EndpointOrPodCosts], screen: &Screen) -> String {
    let draw = |row: &EndpointOrPodCosts| {
        let costs: Vec<_> =
            row.costs.iter().map(|cost| format!("{} {}", profile_kind_title(&cost.to.kind), cost.text)).collect();
        screen.paragraph(&format!("{}: {}", row.value, costs.join(", ")), 2)
    };
    if rows.is_empty() { String::new() } else { heading(title, screen) + &rows.iter().map(draw).collect::<String>() }
}

fn draw_remarks(missing: &[ProfilingSetupHint], notes: &[QueryResultCaveat], screen: &Screen) -> String {
    let texts = missing.iter().map(|kind| &kind.text).chain(notes.iter().map(|note| &note.text));
    texts.map(|text| screen.paragraph(&format!("note: {text}"), 0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_keeps_a_spike_and_a_gap() {
        let mut series = vec![Some(0.0); 120];
        series[4] = Some(9.0);
        series[6..9].fill(None);
        let chart: Vec<_> = draw_chart(&series, &Screen::PIPE).chars().collect();
        assert!(chart.len() == CHART_COLUMNS && chart[1] != chart[0] && chart[2] == ' ', "{chart:?}");
        assert_eq!(draw_chart(&[], &Screen::PIPE), "");
    }
}
