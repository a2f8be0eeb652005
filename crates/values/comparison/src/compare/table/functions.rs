//! Numbers the functions of a comparison. Names that differ only in details of the build get the same number.

use std::borrow::Cow;
use std::ops::Range;

use flamelake_call_tree::top_k::CallPathInterner;
use flamelake_call_tree::tree::NameId;
use flamelake_frame_names::frame_name::FrameName;

use super::{IN_BASELINE, IN_BOTH, IN_CANDIDATE};
use crate::judge::call_paths::CallPaths;
use crate::judge::runtime_work::COLLECTOR;
use crate::judge::stable_paths::StablePaths;

/// The function that each stored name stands for. The last number is for all functions of the garbage collector together.
#[derive(Debug)]
pub(super) struct FunctionNumbers {
    /// By name id: the function's number, and whether it occurs in both the baseline and the candidate.
    by_name: Vec<Option<(u32, bool)>>,
    count: usize,
    /// Whether the profiles have a function of their own with the name [`COLLECTOR`].
    has_collector_name: bool,
}

/// A function name as the profiles store it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct StoredName<'a> {
    /// The name without the parts that differ between builds. Variants of one function have the same stable name.
    stable: Cow<'a, str>,
    /// [`IN_BASELINE`], [`IN_CANDIDATE`] or [`IN_BOTH`].
    sides: u8,
    text: &'a str,
    id: NameId,
}

impl FunctionNumbers {
    /// Numbers the functions in the stacks that have a cost, and also returns the name to show for each number. `sides` is the result of
    /// [`list_sides`].
    ///
    /// If the baseline or the candidate has several names for one function, the name to show omits the line number or address.
    pub(super) fn new(paths: &mut StablePaths, sides: &[u8]) -> (Self, Vec<String>) {
        let mut order = paths.sort_names();
        order.retain(|name| sides[*name as usize] != 0);
        let paths = &*paths;
        let describe = |&id: &NameId| StoredName {
            stable: Cow::Borrowed(paths.stable_names().get(paths.stable_name_of(id))),
            sides: sides[id as usize],
            text: paths.stored.names().get(id),
            id,
        };
        let mut names = Vec::with_capacity(order.len() + 1);
        let mut by_name = vec![None; sides.len()];
        let mut variants = Vec::new();
        for ids in order.chunk_by(|left, right| paths.stable_name_of(*left) == paths.stable_name_of(*right)) {
            variants.clear();
            variants.extend(ids.iter().map(describe));
            tell_apart_by_file(&mut variants);
            for same in variants.chunk_by(|left, right| left.stable == right.stable) {
                let is_shared = same.iter().fold(0, |sides, name| sides | name.sides) == IN_BOTH;
                for name in same {
                    by_name[name.id as usize] = Some((names.len() as u32, is_shared));
                }
                names.push(choose_shown_name(same).to_owned());
            }
        }
        names.push(COLLECTOR.to_owned());
        let has_collector_name =
            paths.stored.names().find(COLLECTOR).is_some_and(|name| by_name[name as usize].is_some());
        (Self { by_name, count: names.len(), has_collector_name }, names)
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Returns the number that stands for the whole garbage collector.
    pub(super) fn collector(&self) -> usize {
        self.count - 1
    }

    /// Returns the number of a name's function, and whether it occurs on both sides. Returns `None` if it occurs on neither.
    pub(super) fn of_name(&self, name: NameId) -> Option<(usize, bool)> {
        let (function, is_on_both_sides) = (*self.by_name.get(name as usize)?)?;
        Some((function as usize, is_on_both_sides))
    }

    /// Lists the nodes of `call_paths` whose cost counts for [`Self::collector`].
    pub(super) fn list_collecting<'a>(&self, call_paths: &'a CallPaths) -> &'a [Range<usize>] {
        call_paths.find(COLLECTOR).filter(|_| !self.has_collector_name).map_or(&[], |collector| &collector.paths)
    }
}

/// Returns for each name on which sides it occurs in a stack with a non-zero cost, as in [`StoredName::sides`]. `before` and `after`
/// have the self value of each path.
pub(super) fn list_sides(paths: &CallPathInterner, [before, after]: [&[i64]; 2]) -> Vec<u8> {
    let mut of_paths: Vec<_> =
        before.iter().zip(after).map(|it| u8::from(*it.0 != 0) | u8::from(*it.1 != 0) << 1).collect();
    let mut of_names = vec![0; paths.names().len()];
    for path in paths.list_in_preorder().into_iter().rev() {
        let sides = of_paths[path as usize];
        of_paths[paths.parent_of(path) as usize] |= sides;
        for name in paths.calls_of(path) {
            of_names[*name as usize] |= sides;
        }
    }
    of_names
}

/// Distinguishes functions of the same stable name by their source files, but only if all of them have a file. Otherwise they may be a
/// single function whose file is missing in some profiles. Sorts `variants`.
fn tell_apart_by_file(variants: &mut [StoredName<'_>]) {
    if variants.len() < 2 {
        return;
    }
    let files: Vec<_> = variants
        .iter()
        .map(|name| FrameName::parse(name.text).file.rsplit(['/', '\\']).next().unwrap_or_default())
        .collect();
    if !files.contains(&"") {
        for (name, file) in variants.iter_mut().zip(files) {
            name.stable = format!("{} ({file})", name.stable).into();
        }
    }
    variants.sort_unstable();
}

/// `variants` are the sorted names of one function.
fn choose_shown_name<'a>(variants: &'a [StoredName<'_>]) -> &'a str {
    match variants {
        [name] | [StoredName { sides: IN_BASELINE, .. }, name @ StoredName { sides: IN_CANDIDATE, .. }] => name.text,
        _ => &variants[0].stable,
    }
}
