//! The responses of `/api/v1/readings`: the rate, average or sum of the selected profiles, by group, over time and by function.
//!
//! The server writes these types and the clients read them. Fields that the request did not ask for are empty.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::amount::format_aggregated_value;
use crate::call_graph::CallGraph;
use crate::kind::{are_equivalent_profile_types, conventional_profile_type_id};
use crate::money::{Prices, YearlyCost};
use crate::reading::{AggregatedProfileValue, AggregationMethod, QueryResultCaveat};

/// The response of `/api/v1/readings`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Report")]
pub struct AggregatedProfileReport {
    /// The IDs of the profile types that were read. Empty if the requested kind of measurement, such as `memory`, matched no profiles.
    pub profile_types: Vec<String>,
    /// The unit of all sums.
    pub unit: String,
    /// The start of the range that was read, after the tenant's limits were applied.
    pub from_ms: i64,
    /// The end of the range that was read.
    pub until_ms: i64,
    /// The rate, average or sum of all selected profiles.
    pub total: AggregatedProfileValue,
    /// One row for each combination of values of the `groupBy` labels, largest value first.
    #[serde(default)]
    pub groups: Vec<GroupByResultRow>,
    /// The number of groups that were found. `groups` has fewer rows if the request limits their number.
    #[serde(default)]
    pub groups_found: usize,
    /// The duration of one time step of `series`, in milliseconds. It is 0 if no series was requested.
    #[serde(default)]
    pub step_ms: i64,
    /// The start of each time step of `series`, in Unix milliseconds.
    #[serde(default)]
    pub timestamps: Vec<i64>,
    /// The value of the selection from each timestamp until `step_ms` later, or `None` for a step without profiles.
    #[serde(default)]
    pub series: Vec<Option<f64>>,
    /// Like `series`, but for one process: each step is divided by the number of processes that ran in it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub per_process_series: Vec<Option<f64>>,
    /// The sum of the profiles that start in each step, or `None` for a step without profiles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sums: Vec<Option<i64>>,
    /// The functions, costliest first.
    #[serde(default)]
    pub functions: Vec<FunctionRow>,
    /// The number of functions that were found. `functions` has fewer rows if the request limits their number.
    #[serde(default)]
    pub functions_found: usize,
    /// The packages, costliest first.
    #[serde(default)]
    pub packages: Vec<PackageRow>,
    /// The number of packages that were found. `packages` has fewer rows if the request limits their number.
    #[serde(default)]
    pub packages_found: usize,
    /// The binaries whose frames are only addresses because debug information is missing, costliest first. They are
    /// included if functions are requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unnamed_binaries: Vec<BinaryWithoutSymbolsRow>,
    /// The requested function and the tree of its callers, as rows in preorder. Empty if the function has no cost.
    #[serde(default)]
    pub callers: Vec<CallerOrCalleeRow>,
    /// The requested function and the tree of its callees, as rows in preorder. If the request names no function, it is the whole call tree
    /// below a root named `total`.
    #[serde(default)]
    pub callees: Vec<CallerOrCalleeRow>,
    /// The cost of each source line of the requested function, sorted by file and line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<SourceLineCost>,
    /// The costliest source line of each function, keyed by the function's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub places: BTreeMap<String, SourceFileLine>,
    /// The stack filter of the request.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub stacks: String,
    /// The flame graph.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tree: Option<FlameGraphWithUnitFactor>,
    /// The flame graph of all stacks read from their ends. Its first level has the self cost of each function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inverted_tree: Option<FlameGraphWithUnitFactor>,
    /// The call graph, with the functions and calls that `go tool pprof` would draw.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call_graph: Option<CallGraph>,
    /// The prices that the costs per year assume. `None` if the measurement has no price.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prices: Option<Prices>,
    /// Caveats that help to interpret the numbers.
    #[serde(default)]
    pub notes: Vec<QueryResultCaveat>,
}

impl AggregatedProfileReport {
    /// Creates a report that has nothing but its total.
    pub fn new(
        profile_types: Vec<String>,
        unit: String,
        (from_ms, until_ms): (i64, i64),
        total: AggregatedProfileValue,
    ) -> Self {
        Self {
            profile_types,
            unit,
            from_ms,
            until_ms,
            total,
            groups: Vec::new(),
            groups_found: 0,
            step_ms: 0,
            timestamps: Vec::new(),
            series: Vec::new(),
            per_process_series: Vec::new(),
            sums: Vec::new(),
            functions: Vec::new(),
            functions_found: 0,
            packages: Vec::new(),
            packages_found: 0,
            unnamed_binaries: Vec::new(),
            callers: Vec::new(),
            callees: Vec::new(),
            lines: Vec::new(),
            places: BTreeMap::new(),
            stacks: String::new(),
            tree: None,
            inverted_tree: None,
            call_graph: None,
            prices: None,
            notes: Vec::new(),
        }
    }

    /// Adds the cost per year to the total, the groups, the functions and the packages. Only cores and memory in use have a price.
    pub fn apply_prices(&mut self, prices: &Prices) {
        let is_heap = self
            .profile_types
            .iter()
            .all(|id| are_equivalent_profile_types(id, conventional_profile_type_id("memory")));
        let cost_of = |reading: &AggregatedProfileValue| match reading.measure {
            AggregationMethod::Rate if reading.value_unit == "cores" => prices.yearly_cost_of_cores(reading.together),
            AggregationMethod::Average if is_heap => prices.yearly_cost_of_memory(reading.together),
            _ => None,
        };
        let Some(total) = cost_of(&self.total).filter(|_| self.total.profiles > 0) else { return };
        for group in &mut self.groups {
            group.reading.cost = cost_of(&group.reading);
        }
        let of_functions = self.functions.iter_mut().flat_map(|row| [&mut row.own, &mut row.total]);
        for amount in of_functions.chain(self.packages.iter_mut().map(|row| &mut row.own)) {
            amount.cost = Some(prices.to_yearly_cost(amount.share * total.per_year));
        }
        self.total.cost = Some(total);
        self.prices = Some(prices.clone());
    }
}

/// The result for one combination of values of the `groupBy` labels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GroupRow")]
pub struct GroupByResultRow {
    /// The values of the `groupBy` labels. A label that the group lacks is left out.
    pub labels: BTreeMap<String, String>,
    /// The rate, average or sum of the group's profiles.
    #[serde(flatten)]
    pub reading: AggregatedProfileValue,
    /// The fraction that this group contributes to the total of all selected profiles, from 0 to 1.
    pub share: f64,
    /// The group's rate, average or sum in each time step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub series: Vec<Option<f64>>,
    /// The sum of the group's stored values in each time step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sums: Vec<Option<i64>>,
}

/// The cost of one part of the selected profiles, such as a function, a package or a source line.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Amount")]
pub struct CostWithShareOfTotal {
    /// The exact sum of the sample values, as they are stored in the profiles.
    pub sum: i64,
    /// The rate, average or sum. Its unit is the `value_unit` of the response's `total`.
    pub value: f64,
    /// `value` divided by the value of the total.
    pub share: f64,
    /// `value` formatted for display.
    pub text: String,
    /// The yearly cost in all processes together, if the measurement has a price. It is not set for callers and
    /// callees.
    #[serde(flatten)]
    pub cost: Option<YearlyCost>,
}

impl CostWithShareOfTotal {
    /// Creates the cost of one part of the profiles, such as a function. `sample_sum` is the sum of its stored sample values, and
    /// `aggregated_value` is its rate, average or sum. Its share and its unit are derived from `total_of_all_profiles`.
    pub fn new(sample_sum: i64, aggregated_value: f64, total_of_all_profiles: &AggregatedProfileValue) -> Self {
        let total = total_of_all_profiles.value;
        let share = if total == 0.0 { 0.0 } else { aggregated_value / total };
        let text = format_aggregated_value(aggregated_value, &total_of_all_profiles.value_unit);
        Self { sum: sample_sum, value: aggregated_value, share, text, cost: None }
    }
}

/// The cost of one function.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionRow {
    /// The name of the function.
    pub function: String,
    /// The cost of the function itself.
    #[serde(rename = "self")]
    pub own: CostWithShareOfTotal,
    /// The cost including callees. A stack that contains the function several times counts once.
    pub total: CostWithShareOfTotal,
    /// The number of services in which the function costs something.
    pub services: usize,
    /// The function's self cost in each time step; `None` if no profile starts in the step. It is the function's share of the step's
    /// samples, multiplied by the step's total value. If several processes push less often than once per step, the share is computed over a
    /// whole push interval.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub self_series: Vec<Option<f64>>,
    /// Like `self_series`, for the cost including callees.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub total_series: Vec<Option<f64>>,
    /// The sum of the stored values, including callees, in each step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub total_sums: Vec<Option<i64>>,
}

/// A function with its cost and its costliest source line.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PlacedFunction")]
pub struct FunctionWithHottestLine {
    /// The name of the function.
    pub function: String,
    /// The costliest line of the function.
    pub place: Option<SourceFileLine>,
    /// The cost of the function, in the same unit as the total of its measurement, such as cores.
    pub value: f64,
    /// `value` formatted for display.
    pub text: String,
    /// The cost before the function grew. It is set only in lists of functions that grew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<f64>,
}

/// A line of source code.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Place")]
pub struct SourceFileLine {
    /// The path of the file, as recorded in the profile.
    pub file: String,
    /// The line number, or 0 if the profile has none.
    pub line: i64,
}

impl std::fmt::Display for SourceFileLine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.file.as_str(), self.line) {
            (file, ..=0) => f.write_str(file),
            ("", line) => write!(f, "line {line}"),
            (file, line) => write!(f, "{file}:{line}"),
        }
    }
}

/// The cost of one line of a function.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LineRow")]
pub struct SourceLineCost {
    /// The file and the line.
    #[serde(flatten)]
    pub place: SourceFileLine,
    /// The line at which the function begins, or 0.
    pub start_line: i64,
    /// The cost of the line itself.
    #[serde(rename = "self")]
    pub own: CostWithShareOfTotal,
    /// The cost of the line, including the functions that it calls and those that were inlined into it.
    pub total: CostWithShareOfTotal,
    /// The part of `total` that is spent in each inlined function, by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inlined: BTreeMap<String, CostWithShareOfTotal>,
}

/// The cost of one package.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PackageRow {
    /// The name of the package.
    pub package: String,
    /// The sum of the self costs of the package's functions, which exclude their callees.
    #[serde(rename = "self")]
    pub own: CostWithShareOfTotal,
    /// The number of services in which the package costs something.
    pub services: usize,
}

/// The cost of the addresses without names in one program or library.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BinaryRow")]
pub struct BinaryWithoutSymbolsRow {
    /// The file name of the program or library.
    pub binary: String,
    /// The sum of the self costs of the binary's addresses that have no function name.
    #[serde(rename = "self")]
    pub own: CostWithShareOfTotal,
    /// Whether the binary is an interpreter or a system library. Its names then come from the distribution's debuginfod server, which the
    /// key `symbolizer.debuginfod-urls` names.
    #[serde(default)]
    pub is_from_distribution: bool,
    /// The command that uploads the binary's debug information. It is meant for a POSIX shell in the folder of the
    /// file.
    pub command: String,
}

/// One line in a tree of callers or callees.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CallRow")]
pub struct CallerOrCalleeRow {
    /// The distance from the requested function, which has depth 0.
    pub depth: usize,
    /// The name of the function.
    pub function: String,
    /// In a list of callees, the self cost of this row's function. In a list of callers, the self cost of the requested function when it is
    /// called through this path.
    #[serde(rename = "self")]
    pub own: CostWithShareOfTotal,
    /// The cost of all stacks that take this path.
    pub total: CostWithShareOfTotal,
    /// If true, the row is not a function. It is the sum of the rows below the same parent that were left out because of the row limit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub other: bool,
}

/// A flame graph with integer values, and a factor that converts them to the same rates or averages that the tables show.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ScaledTree")]
pub struct FlameGraphWithUnitFactor {
    /// The frames of the flame graph.
    pub flamebearer: Flamebearer,
    /// The factor that turns the value of a frame into a value in `value_unit`.
    pub scale: f64,
}

/// The frames of a flame graph, as in the field `flamebearer` of `/pyroscope/render`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Flamebearer {
    /// The names that the frames refer to.
    pub names: Vec<String>,
    /// One list for each depth of the flame graph, with four numbers per frame. They are the gap to the previous frame, the total value,
    /// the self value, and the index into `names`.
    pub levels: Vec<Vec<i64>>,
    /// The total value of the root frame, which spans the whole flame graph.
    pub num_ticks: i64,
    /// The largest self value of any frame.
    pub max_self: i64,
}

/// The response of `/api/v1/readings/types`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KindList")]
pub struct ProfileTypeListResponse {
    /// The kinds of measurement in the selected profiles, the most common kinds first.
    pub kinds: Vec<ProfileTypeListEntry>,
    /// Caveats about the list.
    #[serde(default)]
    pub notes: Vec<QueryResultCaveat>,
}

/// One kind of measurement, such as `cpu`, and the profile types that contain it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KindRow")]
pub struct ProfileTypeListEntry {
    /// The name of the kind of measurement, such as `cpu`. A query accepts it in place of a profile type ID.
    pub name: String,
    /// The IDs of the profile types that a query for `name` reads.
    pub profile_types: Vec<String>,
    /// The unit of the stored sample values and of their sums, such as `nanoseconds` or `bytes`.
    pub unit: String,
    /// `average` for a snapshot value such as memory in use, otherwise `rate`. If the profiles have no duration, a query returns a sum
    /// instead of a rate.
    pub measure: AggregationMethod,
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    /// Returns a test value that represents a CPU rate of `value` cores.
    pub(crate) fn cores(value: f64) -> AggregatedProfileValue {
        AggregatedProfileValue {
            measure: AggregationMethod::Rate,
            value,
            value_unit: "cores".to_owned(),
            ..AggregatedProfileValue::default()
        }
    }

    #[test]
    fn only_cores_and_memory_in_use_have_a_price() {
        let price = |id: &str, measure, unit: &str, prices: &Prices| {
            let total = AggregatedProfileValue {
                measure,
                value: 1.0,
                together: 2.0,
                profiles: 1,
                value_unit: unit.to_owned(),
                ..AggregatedProfileValue::default()
            };
            let mut report = AggregatedProfileReport::new(vec![id.to_owned()], String::new(), (1, 2), total.clone());
            report.functions =
                vec![FunctionRow { own: CostWithShareOfTotal::new(1, 0.25, &total), ..FunctionRow::default() }];
            report.apply_prices(prices);
            assert_eq!(
                serde_json::from_value::<AggregatedProfileReport>(serde_json::to_value(&report).unwrap()).unwrap(),
                report
            );
            assert_eq!(report.prices.is_some(), report.total.cost.is_some());
            report.functions[0].own.cost.as_ref().map(|cost| cost.text.clone())
        };
        let usual = Prices::default();
        let with_memory = Prices::new(0.0425, f64::from(1 << 30), "USD");
        assert_eq!(
            price(conventional_profile_type_id("cpu"), AggregationMethod::Rate, "cores", &usual).as_deref(),
            Some("$190")
        );
        assert_eq!(price(conventional_profile_type_id("cpu"), AggregationMethod::Sum, "nanoseconds", &usual), None);
        assert_eq!(price(conventional_profile_type_id("wall"), AggregationMethod::Rate, "seconds/s", &usual), None);
        assert_eq!(price(conventional_profile_type_id("memory"), AggregationMethod::Average, "bytes", &usual), None);
        assert_eq!(
            price(conventional_profile_type_id("memory"), AggregationMethod::Average, "bytes", &with_memory).as_deref(),
            Some("$4,400")
        );
        assert_eq!(
            price(conventional_profile_type_id("alloc"), AggregationMethod::Rate, "bytes/s", &with_memory),
            None
        );
        assert_eq!(
            price(conventional_profile_type_id("goroutines"), AggregationMethod::Average, "count", &with_memory),
            None
        );
    }

    #[test]
    fn a_report_survives_json_with_the_documented_names() {
        let total = cores(2.0);
        let mut report =
            AggregatedProfileReport::new(vec!["a:b:c:d:e".to_owned()], "c".to_owned(), (1, 2), total.clone());
        let labels = [("pod".to_owned(), "a".to_owned())].into();
        let own = CostWithShareOfTotal::new(5, 0.5, &total);
        report.groups =
            vec![GroupByResultRow { labels, reading: total, share: 1.0, series: vec![None], sums: Vec::new() }];
        report.callers = vec![CallerOrCalleeRow { own, other: true, ..CallerOrCalleeRow::default() }];
        let document = serde_json::to_value(&report).unwrap();
        assert_eq!((&document["groups"][0]["value"], &document["groups"][0]["series"]), (&json!(2.0), &json!([null])));
        assert_eq!(
            document["callers"][0]["self"],
            json!({"sum": 5, "value": 0.5, "share": 0.25, "text": "0.500 cores"})
        );
        assert_eq!(serde_json::from_value::<AggregatedProfileReport>(document).unwrap(), report);
    }
}
