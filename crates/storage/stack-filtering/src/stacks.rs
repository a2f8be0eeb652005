//! Step 2 of a stack filter: determines which stacks pass the filter, and where their visible part begins and ends.

use flamelake_query_model::stack_filter::StackRuleAction;

use crate::StackFilterLocationMatcher;
use crate::locations::{IGNORED, PRUNES, STARTS};

/// The result of the filter for one stack.
#[derive(Clone, Copy, Default)]
pub(super) struct MatchedStack {
    /// The combined flags of all locations in the stack.
    pub(super) flags: u32,
    /// The id of the shorter stack that remains after `prune_from` rules have removed this stack's innermost frames. It is 0 if the filter
    /// rejects the stack.
    pub(super) end: u32,
}

impl StackFilterLocationMatcher<'_> {
    pub(super) fn match_stacks(&self) -> Vec<MatchedStack> {
        let mut stacks = Vec::with_capacity(self.stacks.len());
        stacks.push(MatchedStack::default());
        for (stack, &(parent, _)) in (0_u32..).zip(&self.stacks).skip(1) {
            let above = stacks[parent as usize];
            let mut own = self.leaf_of(stack as usize).flags;
            if (above.flags | own) & STARTS == 0 {
                own &= !PRUNES;
            }
            let end = if above.flags & !own & PRUNES == 0 { stack } else { above.end };
            stacks.push(MatchedStack { flags: above.flags | own, end });
        }
        // Reject a stack if an `ignore` rule matches it, if any `focus` rule does not match it, or if a `show_from` rule hides all of it.
        // As in pprof, a `focus` rule names code that a stack must contain.
        let focus_rules = self.filter.rules.iter().filter(|rule| rule.0 == StackRuleAction::Focus).count();
        let required = STARTS | ((1 << focus_rules) - 1);
        for stack in stacks.iter_mut().filter(|stack| stack.flags & (required | IGNORED) != required) {
            stack.end = 0;
        }
        stacks
    }

    /// Returns a function that takes a stack id, and appends the stack's locations that the filter keeps to a vector, leaf first. Call this
    /// only after [`match_more_locations`](Self::match_more_locations) has finished.
    pub fn kept_locations_collector(&self) -> impl Fn(u32, &mut Vec<u32>) {
        let stacks = self.match_stacks();
        move |stack, out| {
            let mut at = stacks[stack as usize].end as usize;
            while stacks[at].flags & STARTS != 0 {
                let (parent, location) = self.stacks[at];
                out.extend(self.shows_leaf_of(at).then_some(location));
                at = parent as usize;
            }
        }
    }
}
