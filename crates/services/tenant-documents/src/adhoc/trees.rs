//! Converts pprof messages to one tree per profile type.

use std::time::Duration;

use flamelake_call_tree::tree::Tree;
use flamelake_model::{ProfileId, ProfileType, StatusError};
use flamelake_pprof::frame::{ProfileFrame, ValueType};
use flamelake_pprof::{ProfileDecoder, ProfileLimits};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_rpc::RequestMemoryAccount;
use flamelake_runtime::clock::SharedClock;
use flamelake_stack_filtering::{FilteredCallTree, StackFilterLocationMatcher, StackFilterProgress};
use flamelake_symbols::{SymbolSource as _, SymbolTable};

use super::{FILE_BYTES_MAX, UploadedPprofProfile};

/// The sample types to show if the request does not name one, in order of preference.
const DEFAULT_TYPES: [&str; 4] = ["cpu", "wall", "inuse_space", "samples"];

/// The placeholder names that profilers give to anonymous functions.
const ANONYMOUS: [&str; 6] =
    ["(anonymous)", "(anonymous function)", "<anonymous>", "<lambda>", "{closure}", "<genexpr>"];

/// The memory that is reserved per tree node. A small file can expand to a large tree, so memory is reserved from the request's budget as
/// the tree grows.
const NODE_BYTES: usize = 64;
const NODES_CHARGED: usize = 1 << 12;
/// The timeout for applying a stack filter. It needs its own limit, because a blocking thread cannot be cancelled.
const FILTER_TIME_MAX: Duration = Duration::from_secs(60);

/// The call tree of one profile type in an uploaded file.
#[derive(Clone, Debug)]
pub(super) struct TypeTree {
    /// The name by which API requests select this profile type. It is the sample type, such as `cpu`. If several trees have that sample
    /// type, it is qualified, as in `process_cpu:cpu`.
    pub(super) api_name: String,
    pub(super) profile_type: ProfileType,
    pub(super) tree: Tree,
    pub(super) is_estimated: bool,
    pub(super) is_from_wall_clock: bool,
}

/// Builds one tree per profile type, in the order of the file. Profiles with the same name and type are merged.
pub(super) fn build(
    profiles: Vec<UploadedPprofProfile>,
    filter: &StackFilter,
    clock: &SharedClock,
) -> Result<Vec<TypeTree>, StatusError> {
    let mut out: Vec<TypeTree> = Vec::new();
    let mut decoder = ProfileDecoder::new();
    let deadline = clock.monotonic() + FILTER_TIME_MAX;
    let limits = ProfileLimits {
        max_profile_size_bytes: FILE_BYTES_MAX,
        max_samples: 0,
        max_sample_labels: 0,
        max_depth: 0,
        max_symbol_length: 0,
        reject_older_than: Duration::ZERO,
        reject_newer_than: Duration::ZERO,
        now_ns: 1,
    };
    let is_estimated = profiles.iter().any(|profile| profile.is_estimated);
    let is_from_wall_clock = profiles.iter().any(|profile| profile.is_from_wall_clock);
    for UploadedPprofProfile { name, pprof, .. } in profiles {
        let labels = [("__name__".to_owned(), name.clone()), ("service_name".to_owned(), "adhoc".to_owned())];
        let frames = decoder.decode_to_profile_frames(&pprof, &labels, &limits, ProfileId([0; 16]));
        for mut frame in frames.map_err(|error| StatusError::invalid_argument(error.to_string()))? {
            place_anonymous_functions(&mut frame);
            let names = Names::of(&frame, filter, &|| clock.monotonic() > deadline)?;
            add(&mut out, &name, &frame, &names)?;
        }
    }
    for at in 0..out.len() {
        let kind = out[at].profile_type.sample_type.clone();
        let is_alone = out.iter().filter(|one| one.profile_type.sample_type == kind).count() == 1;
        out[at].is_estimated = is_estimated;
        out[at].is_from_wall_clock = is_from_wall_clock;
        out[at].api_name = if is_alone { kind } else { format!("{}:{kind}", out[at].profile_type.name) };
    }
    if out.is_empty() {
        return Err(StatusError::invalid_argument("the file holds no samples: upload a profile that is not empty"));
    }
    Ok(out)
}

/// Appends the file and the start line to the name of each anonymous function, so that different functions are not merged.
fn place_anonymous_functions(frame: &mut ProfileFrame) {
    for function in &mut frame.functions {
        let name = frame.strings.get(function.name);
        let file = frame.strings.get(function.filename).rsplit(['/', '\\']).next().unwrap_or_default();
        if ANONYMOUS.contains(&name) && !file.is_empty() && function.start_line > 0 {
            let placed = format!("{name} {file}:{}", function.start_line);
            function.name = frame.strings.push(&placed);
        }
    }
}

fn add(out: &mut Vec<TypeTree>, name: &str, frame: &ProfileFrame, names: &Names) -> Result<(), StatusError> {
    let memory = RequestMemoryAccount::current();
    let pair = |of: ValueType| (frame.strings.get(of.kind).to_owned(), frame.strings.get(of.unit).to_owned());
    let columns = frame.sample_types.len();
    let mut path = Vec::new();
    for (column, value_type) in frame.sample_types.iter().enumerate() {
        let (sample_type, sample_unit) = pair(*value_type);
        let (period_type, period_unit) = pair(frame.period_type);
        let profile_type = ProfileType { name: name.to_owned(), sample_type, sample_unit, period_type, period_unit };
        let at = out.iter().position(|one| one.profile_type == profile_type).unwrap_or_else(|| {
            out.push(TypeTree {
                api_name: String::new(),
                profile_type,
                tree: Tree::new(),
                is_estimated: false,
                is_from_wall_clock: false,
            });
            out.len() - 1
        });
        let tree = &mut out[at].tree;
        let mut charged = tree.len();
        for (sample, stack) in frame.sample_stacks.iter().enumerate() {
            let value = frame.sample_values[sample * columns + column];
            names.path(*stack, &mut path);
            if value > 0 && !path.is_empty() {
                // Reserve memory in advance, assuming that every frame of the stack adds a node.
                if let Some(more) = (tree.len() + path.len()).checked_sub(charged).filter(|more| *more > 0) {
                    let more = more.max(NODES_CHARGED);
                    memory.reserve_bytes(more * NODE_BYTES)?;
                    charged += more;
                }
                tree.add(path.iter().copied(), value);
            }
        }
    }
    Ok(())
}

/// The function names in the stacks of one profile, after the stack filter has been applied.
struct Names {
    symbols: FilteredCallTree,
    stack_ids: Vec<u32>,
}

impl Names {
    fn of(frame: &ProfileFrame, filter: &StackFilter, is_late: &dyn Fn() -> bool) -> Result<Self, StatusError> {
        let memory = RequestMemoryAccount::current();
        let mut table = SymbolTable::new();
        let mut stack_ids = Vec::new();
        let bytes = count_nodes(frame) * (NODE_BYTES + StackFilterLocationMatcher::SCRATCH_BYTES_PER_STACK);
        memory.reserve_bytes(bytes)?;
        table.intern_profile_symbols(frame, &mut stack_ids);
        let snapshot = table.snapshot();
        let mut matcher = StackFilterLocationMatcher::new(&snapshot, filter, "");
        while matcher.match_more_locations() == StackFilterProgress::Unfinished {
            if !filter.rules.is_empty() && is_late() {
                let why = format!(
                    "the filter of stacks took longer than {FILTER_TIME_MAX:?}: use simpler regular expressions"
                );
                return Err(StatusError::invalid_argument(why));
            }
        }
        let symbols = FilteredCallTree::new(&matcher);
        memory.release_bytes(bytes);
        Ok(Self { symbols, stack_ids })
    }

    /// Writes the function names of a stack to `path`, root first.
    fn path<'a>(&'a self, stack: u32, path: &mut Vec<&'a str>) {
        path.clear();
        let mut node = self.symbols.function_node(self.stack_ids[stack as usize]);
        while node != 0 {
            path.push(self.symbols.name(self.symbols.function_node_name(node)));
            node = self.symbols.function_node_parent(node);
        }
        path.reverse();
    }
}

/// Counts the nodes of the tree of all stacks without building it. After sorting, each stack shares its longest prefix with the previous
/// stack.
fn count_nodes(frame: &ProfileFrame) -> usize {
    let mut stacks: Vec<&[u32]> =
        (0..frame.stack_ends.len() as u32).map(|stack| frame.locations_of_stack(stack)).chain([&[][..]]).collect();
    stacks.sort_unstable_by(|one, other| one.iter().rev().cmp(other.iter().rev()));
    let new_locations = stacks.windows(2).flat_map(|pair| {
        let shared = pair[0].iter().rev().zip(pair[1].iter().rev()).take_while(|(one, other)| one == other).count();
        pair[1].iter().rev().skip(shared)
    });
    new_locations.map(|at| frame.location_lines(&frame.locations[*at as usize]).len().max(1)).sum()
}

/// Finds the requested type. If no type is requested, picks the one that users most likely want to see.
pub(super) fn choose<'a>(types: &'a [TypeTree], wanted: Option<&str>) -> Result<&'a TypeTree, StatusError> {
    let by_api_name = |api_name: &str| types.iter().find(|one| one.api_name == api_name);
    let found = match wanted {
        Some(api_name) => by_api_name(api_name),
        None => DEFAULT_TYPES.iter().find_map(|api_name| by_api_name(api_name)).or_else(|| types.first()),
    };
    found.ok_or_else(|| {
        let known: Vec<&str> = types.iter().map(|one| one.api_name.as_str()).collect();
        StatusError::invalid_argument(format!(
            "the file does not contain the requested profile type; it has {}: request one of these",
            known.join(", ")
        ))
    })
}
