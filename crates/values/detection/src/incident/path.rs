//! The short call path of a cause: where the request entered, the function that decides, and where the cost is spent.

use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_frame_names::code_origin::CodeOrigin;

use super::MOST;
use super::cause::{Cause, Chain};
use super::stacks::{CallTree, FunctionId, Sides};

impl CallTree {
    /// Adds the path to a `cause`. It has at most four frames.
    pub(super) fn add_path(&self, cause: Cause, sides: &Sides) -> Cause {
        let Some(&function) = self.by_name.get(&cause.function) else { return cause };
        let below = self.keep_stacks(sides, |other| other == function);
        let chain = Chain::follow(self, &below.subtract(1.0)).functions;
        let depth = chain.iter().position(|other| *other == function).unwrap_or_default();
        let name = |function: &FunctionId| self.name(*function).to_owned();

        let mut path: Vec<_> = self.find_entry(&chain[..depth], function, sides).iter().map(name).collect();
        path.push(cause.function.clone());
        path.extend(cause.callees.iter().cloned());
        if cause.callees.is_empty() {
            path.extend(chain.iter().skip(depth + 1).next_back().map(name));
        }
        Cause { path, ..cause }
    }

    /// Returns the handler among the `callers` of a `function`, which begin with the outermost. The function may be the handler itself.
    fn find_entry(&self, callers: &[FunctionId], function: FunctionId, sides: &Sides) -> Option<FunctionId> {
        let is_own = |function: &FunctionId| self.is_own(*function);
        let is_dispatch = |function: &FunctionId| FrameKind::RequestEntry.includes(self.name(*function));
        if let Some(depth) = callers.iter().rposition(is_dispatch) {
            let handler = callers[depth..].iter().copied().find(is_own);
            return handler.or((!is_own(&function)).then_some(callers[depth]));
        }
        // Without a known server, the main function, the middleware and the loop of a thread show by wrapping most of the other code.
        let has_own_code = callers.iter().any(is_own);
        let origin = if has_own_code { CodeOrigin::Own } else { CodeOrigin::Library };
        let callers: Vec<_> = callers.iter().copied().filter(|it| self.functions[*it].origin == origin).collect();
        let before = self.add_up(&sides.before);
        let whole = match has_own_code {
            true => self.keep_stacks(sides, |function| self.is_own(function)).add_up()[0],
            false => before[*callers.first()?],
        };
        callers.iter().find(|function| before[**function] <= MOST * whole).or(callers.last()).copied()
    }
}
