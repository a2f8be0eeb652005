//! Writes a flame graph and its table as one HTML file that needs no server. The web UI's export uses the same template
//! (`web/src/export`).

mod without_scripts;

use std::collections::{BTreeMap, HashMap};

use flamelake_comparison::gate::BenchmarkRun;
use flamelake_readings::call_graph::list_function_costs;
use flamelake_readings::report::AggregatedProfileReport;
use serde::Serialize;

const TEMPLATE: &str = include_str!("../../../../../web/src/export/page.html");
/// The placeholder in the HTML template that is replaced by the profile data.
const PLACEHOLDER: &str = "\"PROFILE\"";
/// The placeholder that is replaced by what the page shows if it may not run scripts.
const STATIC_PLACEHOLDER: &str = "<!--WITHOUT SCRIPTS-->";
/// How many functions a page is asked to hold. The web UI's table has as many.
pub(crate) const FUNCTIONS_MAX: usize = 4000;

/// A row of the page's table.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct Function {
    name: String,
    own: f64,
    total: f64,
    /// In a comparison, by how much `own` exceeds the baseline's.
    change: f64,
}

/// The data that is embedded as JSON in an exported HTML flame graph.
#[derive(Debug, Default, Serialize)]
pub(crate) struct HtmlPage {
    pub(crate) title: String,
    pub(crate) notes: Vec<String>,
    unit: String,
    /// Whether the page compares two profiles, so that each node has a baseline cost.
    compares: bool,
    names: Vec<String>,
    /// The call tree nodes, each as (parent ID, name index, self cost, self cost in the baseline). The self cost excludes called functions.
    /// The root has ID 0 and is not listed.
    nodes: Vec<(usize, usize, f64, f64)>,
    /// The table. It is not derived from `nodes`, which lack the smallest stacks.
    functions: Vec<Function>,
    #[serde(skip)]
    name_ids: HashMap<String, usize>,
    #[serde(skip)]
    node_ids: HashMap<(usize, usize), usize>,
}

impl HtmlPage {
    /// Builds a page from a report that has the functions, and the whole call tree as callees.
    pub(crate) fn from_report(report: &AggregatedProfileReport) -> Self {
        let mut page = Self { unit: report.total.value_unit.clone(), ..Self::default() };
        page.notes = report.notes.iter().map(|note| note.text.clone()).collect();
        for row in &report.functions {
            let name = row.function.clone();
            page.functions.push(Function { name, own: row.own.value, total: row.total.value, change: 0.0 });
        }
        let mut path = vec![0];
        // The first row is the root.
        for row in report.callees.iter().skip(1) {
            path.truncate(row.depth);
            let own = if row.other { row.total.value } else { row.own.value };
            path.push(page.add(path.last().copied().unwrap_or(0), &row.function, [0.0, own]));
        }
        page
    }

    /// Builds a page that compares an old build with a new build. The costs of each build are averaged over its benchmark runs.
    pub(crate) fn from_builds(builds: &[Vec<BenchmarkRun>; 2], unit: &str) -> Self {
        let mut page =
            Self { unit: unit.to_owned(), compares: true, functions: compare_functions(builds), ..Self::default() };
        for (side, runs) in builds.iter().enumerate() {
            for run in runs {
                let mut ids = vec![0];
                for (parent, name, own) in run.filtered.iter() {
                    let mut costs = [0.0; 2];
                    costs[side] = own as f64 / runs.len() as f64;
                    ids.push(page.add(ids[parent as usize], name, costs));
                }
            }
        }
        page
    }

    fn add(&mut self, parent: usize, name: &str, [baseline, own]: [f64; 2]) -> usize {
        let name = *self.name_ids.entry(name.to_owned()).or_insert_with(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        });
        let id = *self.node_ids.entry((parent, name)).or_insert_with(|| {
            self.nodes.push((parent, name, 0.0, 0.0));
            self.nodes.len()
        });
        let node = &mut self.nodes[id - 1];
        node.2 += own;
        node.3 += baseline;
        id
    }

    /// Renders the HTML file. Every `<` in the data is escaped, so that a function name cannot close the element that
    /// holds the data.
    pub(crate) fn to_html(&self) -> serde_json::Result<String> {
        let data = serde_json::to_string(self)?.replace('<', "\\u003c");
        let with_data = TEMPLATE.replacen(PLACEHOLDER, &data, 1);
        Ok(with_data.replacen(STATIC_PLACEHOLDER, &without_scripts::render(self), 1))
    }
}

/// Lists the functions of both builds with their average cost per run of the new one, the largest change first.
fn compare_functions([old_runs, new_runs]: &[Vec<BenchmarkRun>; 2]) -> Vec<Function> {
    let list_costs = |runs: &[BenchmarkRun]| {
        let weight = 1.0 / runs.len() as f64;
        runs.iter().flat_map(|run| list_function_costs(&run.filtered, weight)).collect::<Vec<_>>()
    };
    let mut by_name: BTreeMap<String, Function> = BTreeMap::new();
    for cost in list_costs(old_runs) {
        by_name.entry(cost.function).or_default().change -= cost.own;
    }
    for cost in list_costs(new_runs) {
        let function = by_name.entry(cost.function).or_default();
        function.own += cost.own;
        function.total += cost.total;
        function.change += cost.own;
    }
    let mut functions: Vec<_> = by_name.into_iter().map(|(name, function)| Function { name, ..function }).collect();
    functions.sort_by(|one, other| other.change.abs().total_cmp(&one.change.abs()));
    functions
}

#[cfg(test)]
mod tests {
    use flamelake_call_tree::tree::Tree;

    use super::*;

    #[test]
    fn builds_are_averaged_and_names_stay_text() {
        let run = |value| {
            let mut tree = Tree::new();
            tree.add(["main", "</script><!--"], value);
            BenchmarkRun { path: String::new(), whole: Tree::new(), filtered: tree }
        };
        let page = HtmlPage::from_builds(&[vec![run(2), run(4)], vec![run(5)]], "count");
        assert_eq!(page.nodes, [(0, 0, 0.0, 0.0), (1, 1, 5.0, 3.0)]);
        let html = page.to_html().unwrap();
        assert_eq!(page.functions[0], Function { name: "</script><!--".to_owned(), own: 5.0, total: 5.0, change: 2.0 });
        assert!(!html.contains("</script><!--") && html.contains("<td>&lt;/script&gt;&lt;!--</td>"));
        assert!(html.contains("u003c/script>") && !html.contains(PLACEHOLDER));
    }
}
