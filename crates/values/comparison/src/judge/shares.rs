//! Compares the shares that functions have in two sets of profiles. That needs only tables of functions, which cost far less than the
//! call trees of a contrast. So it decides whether a contrast for an outlier is worth building.

use std::borrow::Cow;

use flamelake_call_tree::table::FunctionTable;
use flamelake_frame_kinds::frame_kind::FrameKind;
use foldhash::HashMap;

use super::anonymous::family_of;
use super::contrast::OUTLIER;
use super::names::{is_overhead, stable_name};
use super::runtime_work::COLLECTOR;

/// An outlier needs a function whose share differs by at least this much from that in its peers.
///
/// The growth of a function raises the total too, so its share gains less than the growth that [`OUTLIER`] demands. The least gain is about
/// three quarters of that growth, for the largest function that still has enough controls. The rest is a margin.
const SHARE_DIFFERENCE_MIN: f64 = OUTLIER.of_total / 2.0;

/// The cost of each function with its callees, under all names by which a contrast may test it.
#[derive(Debug, Default)]
pub struct FunctionTotals {
    by_name: HashMap<String, f64>,
    /// The cost of all stacks, without the profiler's overhead.
    total: f64,
}

impl FunctionTotals {
    /// Adds up the rows of a table of all functions.
    pub fn from_table(table: &FunctionTable) -> Self {
        let mut totals = Self::default();
        for (_, rows) in table.rows() {
            for (name, [own, total]) in rows.unpack().iter() {
                totals.add_function(name, own as f64, total as f64);
            }
        }
        totals
    }

    fn add_function(&mut self, name: &str, own: f64, total: f64) {
        self.total += own;
        if is_overhead(name) {
            self.total -= total;
            return;
        }
        // A contrast tests an anonymous function alone or with its family, and the functions of the garbage collector also together.
        match family_of(name) {
            Some(family) => self.add(name.into(), total).add(family.into(), total),
            None => self.add(stable_name(name), total),
        };
        if name != COLLECTOR && FrameKind::Collector.includes(name) {
            self.add(COLLECTOR.into(), total);
        }
    }

    fn add(&mut self, name: Cow<'_, str>, cost: f64) -> &mut Self {
        *self.by_name.entry(name.into_owned()).or_default() += cost;
        self
    }

    fn cost_of(&self, name: &str) -> f64 {
        self.by_name.get(name).copied().unwrap_or_default()
    }

    /// Whether these costs of a process differ enough from those of its peers for an outlier. `reference` has the costs of the peers, and
    /// those of the process too if `is_included`. In doubt, the answer is true.
    pub fn may_be_outlier(&self, reference: &Self, is_included: bool) -> bool {
        let included = f64::from(is_included);
        let peers_total = reference.total - included * self.total;
        let differs = |name: &String| {
            let own = self.cost_of(name);
            let of_peers = reference.cost_of(name) - included * own;
            (own / self.total - of_peers / peers_total).abs() >= SHARE_DIFFERENCE_MIN
        };
        self.total <= 0.0 || peers_total <= 0.0 || self.by_name.keys().chain(reference.by_name.keys()).any(differs)
    }
}

#[cfg(test)]
mod tests {
    use flamelake_call_tree::table::PackedRows;

    use super::*;

    /// Each function is a stack of its own.
    fn totals(functions: &[(&str, i64)]) -> FunctionTotals {
        let rows: PackedRows = functions.iter().map(|(name, cost)| (*name, [*cost; 2])).collect();
        FunctionTotals::from_table(&rows.into())
    }

    #[test]
    fn more_work_changes_no_share() {
        let own = totals(&[("a", 600), ("b", 300)]);
        assert!(!own.may_be_outlier(&totals(&[("a", 200), ("b", 100)]), false));
        assert!(!own.may_be_outlier(&totals(&[("a", 800), ("b", 400)]), true));
    }

    #[test]
    fn a_busy_process_does_not_hide_in_the_total_of_its_group() {
        let own = totals(&[("a", 9000), ("b", 1000)]);
        assert!(own.may_be_outlier(&totals(&[("a", 9500), ("b", 1500)]), true));
    }

    #[test]
    fn idle_time_does_not_count() {
        let peers = totals(&[("a", 50), ("b", 50), ("(idle)", 9000)]);
        assert!(totals(&[("a", 80), ("b", 20), ("(idle)", 9000)]).may_be_outlier(&peers, false));
        assert!(!totals(&[("a", 50), ("b", 50), ("(idle)", 100)]).may_be_outlier(&peers, false));
    }

    #[test]
    fn the_names_of_one_function_are_added_up() {
        let with_lambdas = |names: [&str; 3], cost| {
            let others = ["a", "b", "c", "d"].map(|name| (name, 25));
            totals(&[&others[..], &names.map(|name| (name, cost))].concat())
        };
        let peers = with_lambdas(["A$$Lambda/0x1.run", "A$$Lambda/0x2.run", "A$$Lambda/0x3.run"], 1);
        let names = ["A$$Lambda/0x4.run", "A$$Lambda/0x5.run", "A$$Lambda/0x6.run"];
        assert!(!with_lambdas(names, 1).may_be_outlier(&peers, false));
        assert!(with_lambdas(names, 5).may_be_outlier(&peers, false));
    }
}
