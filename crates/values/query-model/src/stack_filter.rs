//! Stack filters, which select the stacks that count in a query and control how their frames are shown (docs/filters.md). The rules mean
//! the same as in `go tool pprof`.
//!
//! A client writes a filter as one string, such as `own focus=checkout granularity=line`. The crate `stack-filtering` applies it.

mod frame_match;
mod text;

use std::collections::BTreeMap;

use flamelake_model::StatusError;

pub use self::frame_match::{FramePattern, FrameTest};
pub use self::text::format_filter_term;

/// The maximum number of `focus` rules in a filter. It is limited because each stack has one bit per rule, which records whether the rule
/// matched.
pub const FOCUS_RULES_MAX: usize = 24;
/// The prefix of the names of tenant settings such as `own-code/checkout`. Such a setting overrides which functions of the named service
/// count as its own code, as opposed to libraries.
pub const OWN_CODE_SETTING_PREFIX: &str = "own-code/";

/// What a rule does with the frames that it matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StackRuleAction {
    /// Keeps only the stacks that contain a matching frame.
    Focus,
    /// Drops the stacks that contain a matching frame.
    Ignore,
    /// Removes the matching frames. Their self cost is attributed to their callers.
    Hide,
    /// Removes all frames that do not match.
    Show,
    /// Removes the callers of the outermost matching frame, and drops the stacks that have no matching frame.
    ShowFrom,
    /// Removes the callees of the innermost matching frame.
    PruneFrom,
    /// Treats the matching frames as the service's own code, as opposed to library or runtime code.
    AsOwn,
    /// Treats the matching frames as library code.
    AsLibrary,
}

/// Whether one frame of a result represents a function, a package, a file or a source line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum FrameGranularity {
    /// One frame per function.
    #[default]
    Function,
    /// One frame for consecutive calls within the same package.
    Package,
    /// One frame for consecutive calls within the same source file.
    File,
    /// One frame per source line of a function.
    Line,
    /// Like `Function`, but each address without a name stays a frame of its own.
    Address,
    /// One frame per source line, with a name that encodes its [position](flamelake_frame_names::position). This granularity is internal,
    /// and cannot be selected in a filter's text form.
    Position,
}

/// A filter that selects stacks and rewrites their frames. The default filter changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StackFilter {
    /// The rules, each with the frames that it applies to. A stack must match every `focus` rule. For each other action, one matching rule
    /// is enough.
    pub rules: Vec<(StackRuleAction, FramePattern)>,
    /// Whether to show only the frames of the service's own code, and hide those of libraries and the runtime.
    pub is_own_only: bool,
    /// Whether one frame of the result represents a function, a package, a file or a source line.
    pub granularity: FrameGranularity,
    /// For each service, the tenant's rules that say which functions the service's authors wrote and which are library code. The querier
    /// adds these rules from the tenant's settings, so they are not part of the filter's text form.
    pub corrections: BTreeMap<String, Self>,
    /// The names of the labels to keep on the samples of a pprof export, or `*` for all. They are not part of the filter's text form.
    pub labels: Vec<String>,
}

impl StackFilter {
    /// Parses a tenant's setting that reclassifies functions as a service's own code or as library code. It may contain only `as_own` and
    /// `as_library` rules.
    pub fn parse_own_code_setting(text: &str) -> Result<Self, StatusError> {
        let filter = Self::parse(text)?;
        let corrects = filter
            .rules
            .iter()
            .all(|(action, _)| matches!(action, StackRuleAction::AsOwn | StackRuleAction::AsLibrary));
        if corrects && !filter.is_own_only && filter.granularity == FrameGranularity::Function {
            return Ok(filter);
        }
        Err(StatusError::invalid_argument(
            "the tenant setting `own-code/SERVICE` accepts only `as_own=…` and `as_library=…` terms, which mark functions as your service's code or as library code. Remove all other terms; see docs/filters.md",
        ))
    }

    /// Whether the filter leaves all stacks unchanged.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the filter can drop whole stacks, and so reduce the profile's total. Rules such as `hide` count too, because a stack is
    /// dropped if all its frames are removed.
    pub fn may_drop_stacks(&self) -> bool {
        let keeps = |action: &StackRuleAction| {
            matches!(action, StackRuleAction::PruneFrom | StackRuleAction::AsOwn | StackRuleAction::AsLibrary)
        };
        self.is_own_only || !self.rules.iter().all(|(action, _)| keeps(action))
    }

    /// Whether the filter does nothing but remove the frames of some functions.
    pub fn only_hides_functions(&self) -> bool {
        use StackRuleAction::{AsLibrary, AsOwn, Hide, Show};
        self.granularity == FrameGranularity::Function
            && self.rules.iter().all(|(action, _)| matches!(action, Hide | Show | AsOwn | AsLibrary))
    }

    /// Whether applying the filter requires classifying functions as the service's own code, library code or runtime code.
    pub fn depends_on_code_origin(&self) -> bool {
        self.is_own_only || self.rules.iter().any(|(_, frames)| frames.is_by_origin())
    }
}
