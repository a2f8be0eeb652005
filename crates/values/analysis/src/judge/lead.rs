//! Chooses the function that best explains additional cost, and says what is behind it. All callers of a function grow with it, and so
//! do its callees.

use std::ops::Range;

use flamelake_model::package::is_own_code;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call_paths::{Column, Function, intersect};
use super::growth::Growth;
use super::runtime_work::{COLLECTOR, RuntimeWork};

/// Functions whose scores are within this part of the best explain the cost equally well.
const ALIKE: f64 = 0.9;
/// A caller leads instead if it has this part of the additional cost, and cost at most this many times as much before.
const CALLER_HAS: f64 = 0.8;
const CALLER_SIZE_MAX: f64 = 3.0;
/// At most this many functions are named.
const LEADS_MAX: usize = 4;

/// A function that costs more than expected, in samples of the candidate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Suspect<'a> {
    pub(crate) function: &'a Function,
    pub(crate) growth: Growth,
}

/// What is behind the growth of a function.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Explanation {
    /// The work of the runtime that has most of the additional cost.
    pub cause: Option<RuntimeWork>,
    /// A new callee that has much of it. It can be empty.
    pub calls: String,
    /// The callee that has vanished beside it. It can be empty.
    pub in_place_of: String,
}

impl Explanation {
    /// Returns the end of a sentence about `function`, which can be empty. `quote` marks names as text.
    pub(crate) fn describe(&self, function: &str, quote: impl Fn(&str) -> String) -> String {
        match (self.cause, &*self.calls, &*self.in_place_of) {
            (Some(cause), ..) if function != COLLECTOR => format!("; the cause is {}", cause.name()),
            (Some(_), ..) | (_, "", _) => String::new(),
            (_, new, "") => format!("; it now calls {}", quote(new)),
            (_, new, old) => format!("; it now calls {} in place of {}", quote(new), quote(old)),
        }
    }
}

impl Suspect<'_> {
    /// It is high if the function has much of the additional cost, and little else.
    fn score(&self) -> f64 {
        self.growth.excess().powi(2) / (self.growth.actual + self.growth.expected)
    }

    /// Returns the innermost of the wanted callers that has the additional cost, and is not much larger.
    fn find_caller(self, all: &[Self], after: &Column, is_wanted: impl Fn(&Self) -> bool) -> Self {
        let is_caller = |other: &&Self| {
            let shared = after.of_all(&intersect(&other.function.paths, &self.function.paths));
            other.growth.excess().min(shared) >= CALLER_HAS * self.growth.excess()
                && other.growth.expected <= CALLER_SIZE_MAX * other.growth.excess()
        };
        let callers = all.iter().filter(|other| !is_wanted(&self) && is_wanted(other)).filter(is_caller);
        callers.max_by_key(|other| other.function.depth).copied().unwrap_or(self)
    }

    /// Whether some of the function's paths have most of its additional cost.
    pub(crate) fn is_mostly_in(&self, inside: &[Range<usize>], [before, after]: [&Column; 2]) -> bool {
        let part = before.of_all(inside) / before.of_all(&self.function.paths).max(f64::MIN_POSITIVE);
        (after.of_all(inside) - part * self.growth.expected) * 2.0 > self.growth.excess()
    }
}

/// Returns the suspects that explain all others, the best first.
pub(crate) fn choose_leads<'a>(mut suspects: Vec<Suspect<'a>>, after: &Column) -> Vec<Suspect<'a>> {
    let mut leads: Vec<Suspect<'a>> = Vec::new();
    while leads.len() < LEADS_MAX
        && let Some(best) = choose_best(&suspects)
    {
        // A library function is slow because of how it is used, and a new function has no cost to be compared with.
        let lead = best.find_caller(&suspects, after, |it| is_own_code(&it.function.name));
        let lead = lead.find_caller(&suspects, after, |it| !it.growth.is_new());
        // The collector's inner functions mean little to a reader.
        let is_collector = |it: &&Suspect<'_>| {
            it.function.name == COLLECTOR
                && after.of_all(&intersect(&it.function.paths, &best.function.paths)) * 2.0 > best.growth.actual
        };
        let named = suspects.iter().find(is_collector).map_or([lead, best], |collector| [*collector; 2]);
        leads.extend(named);
        leads.dedup_by_key(|it| &it.function.name);
        suspects.retain(|other| intersect(&other.function.paths, &named[0].function.paths).is_empty());
    }
    leads
}

/// Among equals, the best is the innermost of the service's own code, or else the outermost.
fn choose_best<'a>(suspects: &[Suspect<'a>]) -> Option<Suspect<'a>> {
    let best = suspects.iter().map(Suspect::score).fold(0.0, f64::max);
    let equals = || suspects.iter().filter(|it| it.score() >= ALIKE * best);
    let own = equals().filter(|it| is_own_code(&it.function.name)).max_by_key(|it| it.function.depth);
    own.or_else(|| equals().min_by_key(|it| it.function.depth)).copied()
}
