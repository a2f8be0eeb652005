//! Reads a real pprof file (a *recording*) into tables of stacks, locations and functions that are indexed from 0. The generated profiles
//! are made from the stacks of such recordings.

use std::collections::{BTreeMap, HashMap};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_api::google::v1::Profile;
use prost::Message as _;

/// A heap profile of the Go compiler. `testdata/README.md` says how it was recorded.
const GO_COMPILER_HEAP: &[u8] = include_bytes!("../testdata/go-compiler-heap.pb.gz");

/// The distinct stacks of a profile, and the code that they refer to.
#[derive(Debug)]
pub(crate) struct Recording {
    /// The distinct stacks, each with one summed value per sample type. There is at least one stack.
    pub(crate) stacks: Vec<(Stack, Vec<i64>)>,
    pub(crate) locations: Vec<Location>,
    pub(crate) functions: Vec<Function>,
}

/// Indexes of locations, leaf first.
pub(crate) type Stack = Vec<usize>;

/// An address and the source lines that it belongs to.
#[derive(Debug)]
pub(crate) struct Location {
    pub(crate) address: u64,
    /// Pairs of a function's index and a line number.
    pub(crate) lines: Vec<(usize, i64)>,
}

/// A function and its place in the source code.
#[derive(Debug)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) file: String,
    pub(crate) start_line: i64,
}

impl Recording {
    /// Reads the CPU profile that Go uses for the profile-guided optimisation of its own compiler. Every Go installation includes it.
    pub(crate) fn go_compiler_cpu() -> anyhow::Result<Self> {
        const ADVICE: &str =
            "the standard load uses a CPU profile that comes with Go: install Go, or set --cpu-recording";
        let output = Command::new("go").args(["env", "GOROOT"]).output().context(ADVICE)?;
        let root = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
        Self::read(&root.join("src/cmd/compile/default.pgo")).context(ADVICE)
    }

    /// Decodes the heap profile of the Go compiler that is embedded in this binary.
    pub(crate) fn go_compiler_heap() -> anyhow::Result<Self> {
        Self::decode(GO_COMPILER_HEAP)
    }

    /// Reads a pprof file, which may be compressed with gzip.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let bytes = std::fs::read(path).map_err(anyhow::Error::from);
        bytes
            .and_then(|bytes| Self::decode(&bytes))
            .with_context(|| format!("cannot read the recording {}", path.display()))
    }

    /// Decodes pprof, which may be compressed with gzip. Samples without a stack are left out.
    pub(crate) fn decode(bytes: &[u8]) -> anyhow::Result<Self> {
        let mut plain = Vec::new();
        if bytes.starts_with(&[0x1f, 0x8b]) {
            flate2::read::MultiGzDecoder::new(bytes)
                .read_to_end(&mut plain)
                .context("cannot decompress the gzip data")?;
        } else {
            plain.extend_from_slice(bytes);
        }
        let profile = Profile::decode(plain.as_slice()).context("the file is not a valid pprof profile")?;
        let stacks = stacks(&profile)?;
        let locations = locations(&profile)?;
        let functions = functions(&profile)?;
        ensure!(!stacks.is_empty(), "the profile has no samples");
        Ok(Self { stacks, locations, functions })
    }
}

fn stacks(profile: &Profile) -> anyhow::Result<Vec<(Stack, Vec<i64>)>> {
    let locations = Indexes::new("location", profile.location.iter().map(|location| location.id));
    // Use a sorted map, so that the order of the stacks is fixed and the same file always generates the same profiles.
    let mut sums = BTreeMap::<Stack, Vec<i64>>::new();
    for sample in profile.sample.iter().filter(|sample| !sample.location_id.is_empty()) {
        let stack = sample.location_id.iter().map(|id| locations.of(*id)).collect::<anyhow::Result<_>>()?;
        let values = sums.entry(stack).or_insert_with(|| vec![0; profile.sample_type.len()]);
        for (sum, value) in values.iter_mut().zip(&sample.value) {
            *sum = sum.saturating_add(*value);
        }
    }
    Ok(sums.into_iter().collect())
}

fn locations(profile: &Profile) -> anyhow::Result<Vec<Location>> {
    let functions = Indexes::new("function", profile.function.iter().map(|function| function.id));
    let mut locations = Vec::new();
    for location in &profile.location {
        let lines = location.line.iter().map(|line| Ok((functions.of(line.function_id)?, line.line)));
        locations.push(Location { address: location.address, lines: lines.collect::<anyhow::Result<_>>()? });
    }
    Ok(locations)
}

fn functions(profile: &Profile) -> anyhow::Result<Vec<Function>> {
    let text = |index: i64| {
        let found = usize::try_from(index).ok().and_then(|index| profile.string_table.get(index));
        found
            .cloned()
            .with_context(|| format!("the profile refers to string {index}, which is not in its string table"))
    };
    let mut functions = Vec::new();
    for function in &profile.function {
        let name = text(function.name)?;
        let file = text(function.filename)?;
        functions.push(Function { name, file, start_line: function.start_line });
    }
    Ok(functions)
}

/// Maps the ids of one pprof table (locations or functions) to their positions in that table.
struct Indexes {
    kind: &'static str,
    by_id: HashMap<u64, usize>,
}

impl Indexes {
    fn new(kind: &'static str, ids: impl Iterator<Item = u64>) -> Self {
        Self { kind, by_id: ids.zip(0..).collect() }
    }

    fn of(&self, id: u64) -> anyhow::Result<usize> {
        self.by_id.get(&id).copied().with_context(|| {
            format!("the pprof file is malformed: it refers to the {} with id {id}, but does not define it", self.kind)
        })
    }
}
