//! Stack filters, which select the stacks that count in a query and control how their frames are shown (docs/filters.md). The rules mean
//! the same as in `go tool pprof`.
//!
//! Every client writes a filter as one text, such as `own focus=checkout granularity=line`. `flamelake_symbols` applies it.

mod frame_match;
mod position;
mod text;

use std::collections::BTreeMap;

pub use self::frame_match::FrameMatch;
pub use self::position::Position;
pub use self::text::write_term;
use crate::StatusError;
use crate::package::{Origin, Symbol};

/// The maximum number of `focus` rules in a filter. Each rule needs one bit per stack.
pub const FOCUS_RULES_MAX: usize = 24;
/// The name prefix of the tenant settings that override which functions count as a service's own code. The service name follows the prefix.
pub const OWN_CODE_SETTING: &str = "own-code/";

/// What a rule does with the frames that it matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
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
    /// Treats the matching frames as the service's own code.
    AsOwn,
    /// Treats the matching frames as library code.
    AsLibrary,
}

/// The unit of code that one frame of a result represents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Granularity {
    /// One frame per function.
    #[default]
    Function,
    /// One frame for consecutive calls within the same package.
    Package,
    /// One frame for consecutive calls within the same source file.
    File,
    /// One frame per source line of a function.
    Line,
    /// One frame per source line, with a name that encodes its [`Position`]. Only the querier requests this granularity.
    Position,
}

/// A filter that selects stacks and rewrites their frames. The default filter changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StackFilter {
    /// The rules, each with the frames that it applies to. A stack must match every `focus` rule. For each other action, one matching rule
    /// is enough.
    pub rules: Vec<(Action, FrameMatch)>,
    /// Whether to hide all frames that are not own code.
    pub is_own_only: bool,
    /// The unit of code that one frame of the result represents.
    pub granularity: Granularity,
    /// The tenant's overrides of what counts as own code, by service. The querier adds them, so they are not part of the filter's text
    /// form.
    pub corrections: BTreeMap<String, Self>,
    /// The labels that samples keep in a pprof export, or `*` for all. They are not part of the filter's text form.
    pub labels: Vec<String>,
}

impl StackFilter {
    /// Parses a tenant's override of what counts as own code. It may contain only `as_own` and `as_library` rules.
    pub fn parse_correction(text: &str) -> Result<Self, StatusError> {
        let filter = Self::parse(text)?;
        let corrects = filter.rules.iter().all(|(action, _)| matches!(action, Action::AsOwn | Action::AsLibrary));
        if corrects && !filter.is_own_only && filter.granularity == Granularity::Function {
            return Ok(filter);
        }
        Err(StatusError::invalid_argument("an own-code setting may contain only as_own=… and as_library=… terms"))
    }

    /// Whether the filter leaves all stacks unchanged.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the filter can drop stacks and so reduce the total. Rules that remove frames count too, because a stack without frames is
    /// dropped.
    pub fn drops_stacks(&self) -> bool {
        let keeps = |action: &Action| matches!(action, Action::PruneFrom | Action::AsOwn | Action::AsLibrary);
        self.is_own_only || !self.rules.iter().all(|(action, _)| keeps(action))
    }

    /// Whether the result depends on what counts as own code.
    pub fn needs_origins(&self) -> bool {
        self.is_own_only || self.rules.iter().any(|(_, frames)| frames.is_by_origin())
    }

    /// Returns the origin of a service's function after the `as_own` and `as_library` rules. The last matching rule wins, and the query's
    /// rules come after the tenant's.
    pub fn origin(&self, service: &str, symbol: Symbol<'_>) -> Origin {
        let guess = symbol.origin();
        let rules = self.corrections.get(service).into_iter().flat_map(|stored| &stored.rules).chain(&self.rules);
        let corrected = rules.rev().find_map(|(action, frames)| match action {
            Action::AsOwn if frames.matches(symbol, guess) => Some(Origin::Own),
            Action::AsLibrary if frames.matches(symbol, guess) => Some(Origin::Library),
            _ => None,
        });
        corrected.unwrap_or(guess)
    }
}
