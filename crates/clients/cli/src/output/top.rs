//! Draws rankings of functions and of label values.

use std::fmt::Write as _;

use flamelake_query_model::stack_filter::StackFilter;
use flamelake_readings::money::YearlyCost;
use flamelake_readings::reading::AggregationMethod;
use flamelake_readings::reading_text::{format_aggregation_details, value_in_sample_unit};
use flamelake_readings::report::{AggregatedProfileReport, FunctionRow, GroupByResultRow};
use serde_json::{Value, json};

use super::canvas::{colour, value_columns, value_text};
use super::rows::Rows;
use super::terminal::Screen;

/// Number of characters in a table row before the function name, not counting the two columns with costs.
const TOP_COLUMNS: usize = 17;

const YEAR: &str = "PER YEAR";

/// The table column with the estimated cost per year. It is omitted if the report has no prices.
struct CostColumn<'a> {
    width: Option<usize>,
    screen: &'a Screen,
}

impl<'a> CostColumn<'a> {
    fn new<'b>(
        report: &AggregatedProfileReport,
        costs: impl Iterator<Item = &'b Option<YearlyCost>>,
        screen: &'a Screen,
    ) -> Self {
        let widths = costs.flatten().map(|cost| screen.escape_name(&cost.text).chars().count());
        Self { width: report.prices.as_ref().map(|_| widths.fold(YEAR.len(), usize::max)), screen }
    }

    fn cell(&self, text: &str) -> String {
        self.width.map(|width| format!("  {:>width$}", self.screen.escape_name(text))).unwrap_or_default()
    }

    fn cost(&self, cost: Option<&YearlyCost>) -> String {
        self.cell(cost.map_or("-", |cost| &cost.text))
    }

    /// Returns the line below the table with the total yearly cost and the assumed prices.
    fn footer(&self, report: &AggregatedProfileReport) -> String {
        let (Some(prices), Some(total)) = (&report.prices, &report.total.cost) else { return String::new() };
        format!(
            "{}\n",
            self.screen.escape_name(&format!(
                "About {} a year in all. {}",
                total.text,
                prices.describe_assumed_prices()
            ))
        )
    }
}

fn per_year(cost: Option<&YearlyCost>) -> Value {
    json!(cost.map(|cost| cost.per_year))
}

fn currency(report: &AggregatedProfileReport) -> Value {
    json!(report.prices.as_ref().map(|prices| &prices.currency))
}

/// Returns the functions as rows for JSON and CSV.
pub(crate) fn top_rows(report: &AggregatedProfileReport) -> Rows {
    let measure = report.total.measure;
    let mut rows = Rows::new(&[
        "function",
        "self",
        "total",
        "self_reading",
        "total_reading",
        "reading_unit",
        "measure",
        "self_share",
        "total_share",
        "self_cost_per_year",
        "total_cost_per_year",
        "currency",
    ]);
    for FunctionRow { function, own, total, .. } in &report.functions {
        rows.push(vec![
            json!(function),
            json!(value_in_sample_unit(measure, own.sum, own.value)),
            json!(value_in_sample_unit(measure, total.sum, total.value)),
            json!(own.value),
            json!(total.value),
            json!(report.total.value_unit),
            json!(measure),
            json!(own.share),
            json!(total.share),
            per_year(own.cost.as_ref()),
            per_year(total.cost.as_ref()),
            currency(report),
        ]);
    }
    rows
}

/// Draws the first `rows` functions as a table. `cumulative` means that they are ranked by their cost including called functions.
pub(crate) fn top(report: &AggregatedProfileReport, rows: usize, cumulative: bool, screen: &Screen) -> String {
    let shown = &report.functions[..rows.min(report.functions.len())];
    let width = value_columns(shown.iter().flat_map(|row| [&row.own.text, &row.total.text]));
    // The size of a state, such as memory in use, would be taken for its present one.
    let is_mean = report.total.measure == AggregationMethod::Average && report.total.profiles > 1;
    let mean = if is_mean { " on average" } else { "" };
    let whole = format!("{}{mean}{}", report.total.text, format_aggregation_details(&report.total, &report.unit));
    let mut out = format!("total {}\n", value_text(&whole, screen));
    let costs = CostColumn::new(
        report,
        shown.iter().map(|row| if cumulative { &row.total.cost } else { &row.own.cost }),
        screen,
    );
    let unit = StackFilter::parse(&report.stacks).unwrap_or_default().granularity.keyword().to_uppercase();
    let _ = writeln!(out, "{:>width$} {:>6} {:>width$} {:>6}{}  {unit}", "SELF", "", "TOTAL", "", costs.cell(YEAR));
    for FunctionRow { function, own, total, .. } in shown {
        let [own_text, total_text] = [own, total].map(|amount| value_text(&amount.text, screen));
        let [own_share, total_share] = [own, total].map(|amount| amount.share * 100.0);
        let by = if cumulative { total_share } else { own_share };
        let shares = screen.paint(
            if by >= 10.0 { colour(by) } else { "" },
            &format!("{own_text:>width$} {own_share:5.1}% {total_text:>width$} {total_share:5.1}%"),
        );
        let cost = costs.cost(if cumulative { total } else { own }.cost.as_ref());
        let name = screen.fit_name(function, TOP_COLUMNS + 2 * width + cost.chars().count());
        let _ = writeln!(out, "{shares}{cost}  {name}");
    }
    if report.functions_found > shown.len() {
        out += &screen.more_rows(report.functions_found - shown.len());
    }
    out + &costs.footer(report)
}

/// Returns the label value of a group, in a report that is grouped by one label. It is empty for the group of profiles that lack the label.
fn group_name(group: &GroupByResultRow) -> &str {
    group.labels.values().next().map_or("", String::as_str)
}

/// Draws a table of the cost per value of `label`, from a report that is grouped by that label. Only the first `rows` values are shown.
pub(crate) fn groups(report: &AggregatedProfileReport, rows: usize, label: &str, screen: &Screen) -> String {
    let shown = &report.groups[..rows.min(report.groups.len())];
    let width = value_columns(shown.iter().map(|group| &group.reading.text));
    let costs = CostColumn::new(report, shown.iter().map(|group| &group.reading.cost), screen);
    let mut out = format!("{:>width$}{}  {}\n", "VALUE", costs.cell(YEAR), label.to_uppercase());
    for group in shown {
        // Show a percentage only for rates and sums. Averages, such as memory in use per process, do not add up to the total.
        let detail = match group.reading.measure {
            AggregationMethod::Average => {
                value_text(format_aggregation_details(&group.reading, &report.unit).trim_start(), screen)
            }
            AggregationMethod::Rate | AggregationMethod::Sum => format!("({:.1}%)", group.share * 100.0),
        };
        let name = Some(group_name(group)).filter(|name| !name.is_empty()).unwrap_or("-");
        let detail = if detail.is_empty() { detail } else { format!("  {detail}") };
        let cost = costs.cost(group.reading.cost.as_ref());
        let name = screen.fit_name(name, width + 2 + cost.chars().count() + detail.chars().count());
        let _ = writeln!(out, "{:>width$}{cost}  {name}{detail}", value_text(&group.reading.text, screen));
    }
    if report.groups_found > shown.len() {
        out += &screen.more_rows(report.groups_found - shown.len());
    }
    out + &costs.footer(report)
}

/// Returns the cost of each label value in a grouped report, as rows for JSON and CSV.
pub(crate) fn group_rows(report: &AggregatedProfileReport) -> Rows {
    let mut rows = Rows::new(&[
        "name",
        "value",
        "profiles",
        "reading",
        "reading_unit",
        "measure",
        "share",
        "seconds",
        "processes",
        "per_process",
        "together",
        "cost_per_year",
        "currency",
    ]);
    for group in &report.groups {
        let reading = &group.reading;
        rows.push(vec![
            json!(group_name(group)),
            json!(value_in_sample_unit(reading.measure, reading.sum, reading.value) as f64),
            json!(reading.profiles),
            json!(reading.value),
            json!(reading.value_unit),
            json!(reading.measure),
            json!(group.share),
            json!(reading.seconds),
            json!(reading.processes),
            json!(reading.per_process),
            json!(reading.together),
            per_year(reading.cost.as_ref()),
            currency(report),
        ]);
    }
    rows
}
