//! Step 2 of a filter: finds the stacks that count, and where each of them begins and ends.

use flamelake_model::stack_filter::Action;

use super::LocationMatcher;
use super::locations::{IGNORED, PRUNES, STARTS};

/// What the locations of a stack mean together.
#[derive(Clone, Copy, Default)]
pub(super) struct MatchedStack {
    /// The flags of all its locations.
    pub(super) flags: u32,
    /// The stack that is left after pruning, or 0 if it does not count.
    pub(super) end: u32,
}

impl LocationMatcher<'_> {
    pub(super) fn match_stacks(&self) -> Vec<MatchedStack> {
        let mut stacks = Vec::with_capacity(self.stacks.len());
        stacks.push(MatchedStack::default());
        for (stack, &(parent, location)) in (0..).zip(&self.stacks).skip(1) {
            let above = stacks[parent as usize];
            let mut own = self.locations[location as usize].flags;
            if (above.flags | own) & STARTS == 0 {
                own &= !PRUNES;
            }
            let end = if above.flags & !own & PRUNES == 0 { stack } else { above.end };
            stacks.push(MatchedStack { flags: above.flags | own, end });
        }
        let focus_rules = self.filter.rules.iter().filter(|rule| rule.0 == Action::Focus).count();
        let required = STARTS | ((1 << focus_rules) - 1);
        stacks
            .iter_mut()
            .filter(|stack| stack.flags & (required | IGNORED) != required)
            .for_each(|stack| stack.end = 0);
        stacks
    }

    /// Returns a function that lists the locations that a stack keeps, leaf first. Call it when [`advance`](Self::advance) is done.
    pub fn kept_locations(&self) -> impl Fn(u32, &mut Vec<u32>) {
        let stacks = self.match_stacks();
        move |stack, out| {
            let mut at = stacks[stack as usize].end as usize;
            while stacks[at].flags & STARTS != 0 {
                let (parent, location) = self.stacks[at];
                out.extend((!self.frames_of(location).is_empty()).then_some(location));
                at = parent as usize;
            }
        }
    }
}
