//! Writes a flame graph and its table as one HTML file that needs no server. The web UI's export uses the same template
//! (`web/src/export`).

use std::collections::HashMap;

use flamelake_analysis::gate::BenchmarkRun;
use flamelake_analysis::report::CallerOrCalleeRow;
use serde::Serialize;

const TEMPLATE: &str = include_str!("../../../../../web/src/export/page.html");
/// The placeholder in the HTML template that is replaced by the profile data.
const PLACEHOLDER: &str = "\"PROFILE\"";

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
    #[serde(skip)]
    name_ids: HashMap<String, usize>,
    #[serde(skip)]
    node_ids: HashMap<(usize, usize), usize>,
}

impl HtmlPage {
    /// Builds a page from call tree rows in depth-first order. The first row is the root.
    pub(crate) fn from_calls(rows: &[CallerOrCalleeRow], unit: &str) -> Self {
        let mut page = Self { unit: unit.to_owned(), ..Self::default() };
        let mut path = vec![0];
        for row in rows.iter().skip(1) {
            path.truncate(row.depth);
            let own = if row.other { row.total.value } else { row.own.value };
            path.push(page.add(path.last().copied().unwrap_or(0), &row.function, [0.0, own]));
        }
        page
    }

    /// Builds a page that compares an old build with a new build. The costs of each build are averaged over its benchmark runs.
    pub(crate) fn from_builds(builds: &[Vec<BenchmarkRun>; 2], unit: &str) -> Self {
        let mut page = Self { unit: unit.to_owned(), compares: true, ..Self::default() };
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
        Ok(TEMPLATE.replacen(PLACEHOLDER, &serde_json::to_string(self)?.replace('<', "\\u003c"), 1))
    }
}

#[cfg(test)]
mod tests {
    use flamelake_model::tree::Tree;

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
        assert_eq!(html.matches('<').count(), TEMPLATE.matches('<').count());
        assert!(html.contains("u003c/script>") && !html.contains(PLACEHOLDER));
    }
}
