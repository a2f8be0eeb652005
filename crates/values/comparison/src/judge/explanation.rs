//! Explains the growth of a function: the library or runtime function that has the additional cost, and the line that
//! calls it.

use flamelake_query_model::stack_filter::format_filter_term;
use flamelake_readings::report::{SourceFileLine, SourceLineCost};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cause::is_primitive;
use super::runtime_work::{COLLECTOR, LanguageRuntimeActivity};

/// The likely cause of a function's growth.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Explanation")]
pub struct CostGrowthExplanation {
    /// The activity of the language runtime that accounts for most of the function's additional cost, such as garbage collection. Not set
    /// if there is no such activity.
    pub cause: Option<LanguageRuntimeActivity>,
    /// A function that the blamed function now calls but did not call before, and that has much of the additional cost. Empty if there is
    /// no such callee.
    pub calls: String,
    /// The former callee that the new callee in `calls` has replaced. Empty if there is no such callee.
    pub in_place_of: String,
    /// The library or runtime function that has most of the additional cost. The grown function calls it directly or through other
    /// libraries. It can be empty.
    pub spent_in: String,
    /// The application function that calls the library, if the blamed function is a small part deep within that library. Otherwise it is
    /// empty.
    pub called_by: String,
    /// The application functions that pay for the growth, the costliest first, if the blamed function is a library that several of them
    /// call. At most three are listed.
    pub callers: Vec<String>,
    /// The source line to look at. It is the line that calls the function named in `calls` or `spent_in`. If both are empty, it is the
    /// first line of the blamed function.
    pub place: Option<SourceFileLine>,
}

impl CostGrowthExplanation {
    /// Returns the callee that has the additional cost, or an empty string.
    pub(super) fn callee(&self) -> &str {
        if self.calls.is_empty() { &self.spent_in } else { &self.calls }
    }

    /// Names the `library` in which the growth is spent. A new callee is then only the way to it, unless it is that library.
    pub(crate) fn name_library(&mut self, library: &str) {
        if self.calls != library {
            self.calls.clear();
            self.in_place_of.clear();
        }
        library.clone_into(&mut self.spent_in);
    }

    /// Returns a stack filter that keeps only the stacks through the callee with the additional cost. Query the function's source lines
    /// with it, and pass them to [`Self::set_blamed_line`]. The filter is empty if there is no such callee.
    pub fn stack_filter_for_costly_callee(&self) -> String {
        match self.callee() {
            "" => String::new(),
            callee => format_filter_term("focus", &format!("name:{callee}")),
        }
    }

    /// Sets `place` to the source line that is responsible for the growth. `line_costs` has the function's lines in the candidate.
    pub fn set_blamed_line(&mut self, line_costs: &[SourceLineCost]) {
        // The garbage collector and the just-in-time compiler run on their own schedule, so no source line is to blame.
        if matches!(self.cause, Some(LanguageRuntimeActivity::GarbageCollection | LanguageRuntimeActivity::Compilation))
        {
            return;
        }
        // A developer cannot open or change the modules that are built into Node.js.
        let in_files =
            line_costs.iter().filter(|line| !line.place.file.is_empty() && !line.place.file.starts_with("node:"));
        let Some(costliest) = in_files.max_by_key(|line| line.total.sum) else { return };
        let mut place = costliest.place.clone();
        // Without a responsible callee, the line that grew is unknown, because line numbers cannot be compared between builds. So point to
        // the function's first line.
        if self.callee().is_empty() {
            place.line = costliest.start_line.max(0);
        }
        self.place = Some(place);
    }

    /// Like [`Self::describe`], as plain text and without the source line.
    pub(crate) fn describe_without_place(&self, function: &str) -> String {
        Self { place: None, ..self.clone() }.describe(function, str::to_owned)
    }

    /// Returns this explanation as a clause, such as `; the cause is …`, to append to a sentence about the growth of `function`. It is
    /// empty if there is nothing to explain. `quote` escapes names for the output format.
    pub fn describe(&self, function: &str, quote: impl Fn(&str) -> String) -> String {
        if function == COLLECTOR {
            return match &*self.spent_in {
                "" => String::new(),
                part => format!("; its largest part is {}", quote(part)),
            };
        }
        let mut reason = if let Some(cause) = self.cause {
            let is_lock_of_library =
                cause == LanguageRuntimeActivity::Locks && !self.spent_in.is_empty() && !is_primitive(&self.spent_in);
            let library = if is_lock_of_library { format!(" in {}", quote(&self.spent_in)) } else { String::new() };
            format!("; the cause is {}{library}", cause.name())
        } else if !self.called_by.is_empty() {
            format!("; it is a small part of a library call in {}", quote(&self.called_by))
        } else if !self.in_place_of.is_empty() {
            format!("; it now calls {} in place of {}", quote(&self.calls), quote(&self.in_place_of))
        } else if !self.calls.is_empty() {
            format!("; it now calls {}", quote(&self.calls))
        } else if !self.spent_in.is_empty() {
            format!("; most of that is in {}", quote(&self.spent_in))
        } else {
            String::new()
        };
        let callers: Vec<_> = self.callers.iter().map(|caller| quote(caller)).collect();
        match callers.split_last() {
            Some((only, [])) => reason += &format!("; it is called by {only}"),
            Some((last, others)) => reason += &format!("; it is called by {} and {last}", others.join(", ")),
            None => {}
        }
        match &self.place {
            Some(place) => format!("{reason}; see {}", quote(&place.to_string())),
            None => reason,
        }
    }
}
