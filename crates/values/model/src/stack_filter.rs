//! Which stacks count in a query, and how their frames are shown (docs/filters.md). The meanings are those of `go tool pprof`.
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

/// The maximum number of `focus` rules. Each needs a bit for every stack.
pub const FOCUS_RULES_MAX: usize = 24;
/// The start of the name of a tenant's setting that corrects the own code of a service. The service follows.
pub const OWN_CODE_SETTING: &str = "own-code/";

/// What a rule does with the frames that it matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Keeps only the stacks that pass through a match.
    Focus,
    /// Drops the stacks that pass through a match.
    Ignore,
    /// Removes the matches. Their own cost goes to their callers.
    Hide,
    /// Removes all other frames.
    Show,
    /// Removes the callers of the outermost match, and drops the stacks without one.
    ShowFrom,
    /// Removes the callees of the innermost match.
    PruneFrom,
    /// Counts the matches as own code.
    AsOwn,
    /// Counts the matches as a library.
    AsLibrary,
}

/// What one frame of a result stands for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Granularity {
    /// A function.
    #[default]
    Function,
    /// Consecutive calls within a package.
    Package,
    /// Consecutive calls within a source file.
    File,
    /// A line of a function.
    Line,
    /// A line that is named by its [`Position`]. Only the querier asks for this.
    Position,
}

/// A filter of stacks. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StackFilter {
    /// A stack must pass each `focus`. Of the rules with another action, any may match.
    pub rules: Vec<(Action, FrameMatch)>,
    /// Whether to hide all frames that are not own code.
    pub is_own_only: bool,
    /// What a frame stands for.
    pub granularity: Granularity,
    /// The tenant's corrections of own code, by service. The querier adds them, so they are not part of the text.
    pub corrections: BTreeMap<String, Self>,
    /// The labels that samples keep in a pprof file, or `*` for all. They are not part of the text either.
    pub labels: Vec<String>,
}

impl StackFilter {
    /// Parses a correction of own code, which may have only `as_own` and `as_library`.
    pub fn parse_correction(text: &str) -> Result<Self, StatusError> {
        let filter = Self::parse(text)?;
        let corrects = filter.rules.iter().all(|(action, _)| matches!(action, Action::AsOwn | Action::AsLibrary));
        if corrects && !filter.is_own_only && filter.granularity == Granularity::Function {
            return Ok(filter);
        }
        Err(StatusError::invalid_argument("a correction of own code has only as_own=… and as_library=…"))
    }

    /// Whether it changes nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the total can fall. A stack is also dropped if none of its frames is left.
    pub fn drops_stacks(&self) -> bool {
        let keeps = |action: &Action| matches!(action, Action::PruneFrom | Action::AsOwn | Action::AsLibrary);
        self.is_own_only || !self.rules.iter().all(|(action, _)| keeps(action))
    }

    /// Whether the result depends on what counts as own code.
    pub fn needs_origins(&self) -> bool {
        self.is_own_only || self.rules.iter().any(|(_, frames)| frames.is_by_origin())
    }

    /// Returns whose code a function of a service is. The last matching rule wins, and those of the query come after the tenant's.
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
