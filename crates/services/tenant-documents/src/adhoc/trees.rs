//! Converts pprof messages to one tree per profile type.

use flamelake_model::tree::Tree;
use flamelake_model::{ProfileId, ProfileType, StatusError};
use flamelake_pprof::frame::{Frame, Location, ValueType};
use flamelake_pprof::{Decoder, ProfileLimits, unnamed_frame};
use flamelake_rpc::RequestMemory;

use super::{AdHocPprof, FILE_BYTES_MAX};

/// The types to show by default, in order of preference.
const DEFAULT_TYPES: [&str; 4] = ["cpu", "wall", "inuse_space", "samples"];

/// The memory charged per tree node. A small file can expand to a large tree, so the request is charged as the tree grows.
const NODE_BYTES: usize = 64;
const NODES_CHARGED: usize = 1 << 12;

/// The tree of one profile type.
#[derive(Clone, Debug)]
pub(super) struct TypeTree {
    /// The name of the type in the API.
    pub(super) api_name: String,
    pub(super) profile_type: ProfileType,
    pub(super) tree: Tree,
}

/// Builds one tree per profile type, in the order of the file. Profiles with the same name and type are merged.
pub(super) fn build(profiles: Vec<AdHocPprof>) -> Result<Vec<TypeTree>, StatusError> {
    let mut out: Vec<TypeTree> = Vec::new();
    let mut decoder = Decoder::new();
    let limits = ProfileLimits {
        max_profile_size_bytes: FILE_BYTES_MAX,
        max_samples: 0,
        max_sample_labels: 0,
        max_depth: 0,
        max_symbol_length: 0,
        reject_older_than: std::time::Duration::ZERO,
        reject_newer_than: std::time::Duration::ZERO,
        now_ns: 1,
    };
    for AdHocPprof { name, pprof } in profiles {
        let labels = [("__name__".to_owned(), name.clone()), ("service_name".to_owned(), "adhoc".to_owned())];
        let frames = decoder.frames(&pprof, &labels, &limits, ProfileId([0; 16]));
        for frame in frames.map_err(|error| StatusError::invalid_argument(error.to_string()))? {
            add(&mut out, &name, &frame)?;
        }
    }
    for at in 0..out.len() {
        let kind = out[at].profile_type.sample_type.clone();
        let is_alone = out.iter().filter(|one| one.profile_type.sample_type == kind).count() == 1;
        out[at].api_name = if is_alone { kind } else { format!("{}:{kind}", out[at].profile_type.name) };
    }
    if out.is_empty() {
        return Err(StatusError::invalid_argument("the file holds no samples"));
    }
    Ok(out)
}

fn add(out: &mut Vec<TypeTree>, name: &str, frame: &Frame) -> Result<(), StatusError> {
    let memory = RequestMemory::current();
    let pair = |of: ValueType| (frame.strings.get(of.kind).to_owned(), frame.strings.get(of.unit).to_owned());
    let columns = frame.sample_types.len();
    let (names, mut path) = (Names::of(frame), Vec::new());
    for (column, value_type) in frame.sample_types.iter().enumerate() {
        let ((sample_type, sample_unit), (period_type, period_unit)) = (pair(*value_type), pair(frame.period_type));
        let profile_type = ProfileType { name: name.to_owned(), sample_type, sample_unit, period_type, period_unit };
        let at = out.iter().position(|one| one.profile_type == profile_type).unwrap_or_else(|| {
            out.push(TypeTree { api_name: String::new(), profile_type, tree: Tree::new() });
            out.len() - 1
        });
        let tree = &mut out[at].tree;
        let mut charged = tree.len();
        for (sample, stack) in frame.sample_stacks.iter().enumerate() {
            let value = frame.sample_values[sample * columns + column];
            if value > 0 {
                names.path(frame, *stack, &mut path);
                // Charge in advance, assuming that every frame of the stack adds a node.
                if let Some(more) = (tree.len() + path.len()).checked_sub(charged).filter(|more| *more > 0) {
                    let more = more.max(NODES_CHARGED);
                    memory.take(more * NODE_BYTES)?;
                    charged += more;
                }
                tree.add(path.iter().copied(), value);
            }
        }
    }
    Ok(())
}

/// The display names of locations that have no function, indexed by location.
struct Names(Vec<String>);

impl Names {
    fn of(frame: &Frame) -> Self {
        let name = |location: &Location| match frame.location_lines(location) {
            [] => {
                unnamed_frame(frame.strings.get(frame.mappings[location.mapping as usize].filename), location.address)
            }
            _ => String::new(),
        };
        Self(frame.locations.iter().map(name).collect())
    }

    /// Writes a stack's names to `path`, root first. Unnamed callers above the first function are dropped, as for stored profiles.
    fn path<'a>(&'a self, frame: &'a Frame, stack: u32, path: &mut Vec<&'a str>) {
        path.clear();
        let mut has_function = false;
        for location in frame.stack(stack).iter().rev() {
            let lines = frame.location_lines(&frame.locations[*location as usize]);
            if lines.is_empty() {
                path.push(&self.0[*location as usize]);
                continue;
            }
            if !std::mem::replace(&mut has_function, true) {
                path.clear();
            }
            let functions = lines.iter().rev().map(|line| frame.functions[line.function as usize]);
            path.extend(functions.map(|function| frame.strings.get(function.name)));
        }
    }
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
        StatusError::invalid_argument(format!("the file has no values of that type; it has {}", known.join(", ")))
    })
}
