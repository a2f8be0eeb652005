//! Names the frames that a stack filter keeps, after their function, package, file or source line.
//!
//! The frames are grouped by function first. Each function is then looked up once, in the order of the ids, and each of its lines is named
//! once. Naming them in the order of the stacks would miss the CPU's caches for every frame.

use std::fmt::Write as _;
use std::ops::Range;

use flamelake_frame_kinds::package::FunctionSymbol;
use flamelake_frame_names::position::SourceLineInFunction;
use flamelake_query_model::stack_filter::FrameGranularity;
use flamelake_symbols::{Interner, LocationView, is_same_text, unsymbolised_frame_name};

use crate::StackFilterLocationMatcher;
use crate::locations::{UNNAMED, slot};

const NO_FILE: &str = "(no file)";

/// Texts with consecutive ids, each stored once.
#[derive(Default)]
pub(super) struct Names {
    pub(super) text: String,
    pub(super) ends: Vec<usize>,
    ids: Interner,
}

impl Names {
    pub(super) fn intern(&mut self, name: &str) -> u32 {
        self.intern_written(|text| text.push_str(name))
    }

    /// Interns the name that `write` appends to the text. This needs no allocation for each name.
    fn intern_written(&mut self, write: impl FnOnce(&mut String)) -> u32 {
        let start = self.text.len();
        write(&mut self.text);
        let name = &self.text[start..];
        let hash = self.ids.hash(name);
        if let Some(known) = self.ids.find(hash, |id| is_same_text(self.get(id), name)) {
            self.text.truncate(start);
            return known;
        }
        let id = self.ends.len() as u32;
        self.ends.push(self.text.len());
        self.ids.insert(hash, id);
        id
    }

    fn get(&self, id: u32) -> &str {
        let start = id.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        &self.text[start..self.ends[id as usize]]
    }

    fn intern_frame(&mut self, granularity: FrameGranularity, frame: SourceLineInFunction<'_>) -> u32 {
        let SourceLineInFunction { function, file, line, .. } = frame;
        self.intern_written(|text| match granularity {
            FrameGranularity::Package => text.push_str(&FunctionSymbol { name: function, file, binary: "" }.package()),
            FrameGranularity::File => text.push_str(if file.is_empty() { NO_FILE } else { file }),
            FrameGranularity::Line if line > 0 => _ = write!(text, "{function} {file}:{line}"),
            FrameGranularity::Line if !file.is_empty() => _ = write!(text, "{function} {file}"),
            FrameGranularity::Line | FrameGranularity::Function | FrameGranularity::Address => text.push_str(function),
            FrameGranularity::Position => frame.append_frame_name(text),
        })
    }
}

/// A frame that waits for its name.
#[derive(Clone, Copy, Default)]
struct Pending {
    function: u32,
    /// 0 unless the granularity tells lines apart.
    line: i64,
    /// The function that is inlined here, if the frame stands for that call.
    inlined: Option<u32>,
    /// Where the name goes in [`LocationNames::lists`].
    place: u32,
}

/// The names of the kept frames of some locations.
#[derive(Default)]
pub(super) struct LocationNames {
    pub(super) names: Names,
    /// For each location, the range in `lists` that holds the name ids of its frames.
    of_locations: Vec<Range<u32>>,
    lists: Vec<u32>,
}

impl LocationNames {
    /// Names the frames of `locations`, which may repeat.
    pub(super) fn new(matcher: &StackFilterLocationMatcher<'_>, locations: impl Iterator<Item = u32>) -> Self {
        let mut is_needed = Vec::new();
        for location in locations {
            *slot(&mut is_needed, location) = true;
        }
        let mut this = Self { of_locations: vec![0..0; is_needed.len()], ..Self::default() };
        let mut pending = Vec::new();
        for location in (0..is_needed.len() as u32).filter(|location| is_needed[*location as usize]) {
            let start = this.lists.len() as u32;
            this.list_frames(matcher, location, &mut pending);
            this.of_locations[location as usize] = start..this.lists.len() as u32;
        }
        let mut pending = sort_by_function(pending);
        for frames in pending.chunk_by_mut(|one, next| one.function == next.function) {
            this.name_frames_of_function(matcher, frames);
        }
        this
    }

    /// Returns the name ids of a location's frames, from the caller to the innermost inlined function.
    pub(super) fn of_location(&self, location: u32) -> &[u32] {
        let Range { start, end } = self.of_locations[location as usize];
        &self.lists[start as usize..end as usize]
    }

    /// Gives each frame of a location its place in `lists`. An address is named at once, and any other frame is added to `pending`.
    fn list_frames(&mut self, matcher: &StackFilterLocationMatcher<'_>, location: u32, pending: &mut Vec<Pending>) {
        let granularity = matcher.filter.granularity;
        let has_lines = matches!(granularity, FrameGranularity::Line | FrameGranularity::Position);
        let frames = matcher.frames_of(location);
        for (at, frame) in frames.iter().enumerate() {
            if frame.function == UNNAMED {
                let LocationView { mapping, address, .. } = matcher.symbols.location(location);
                let name = unsymbolised_frame_name(matcher.symbols.mapping(mapping).filename, address);
                let position = SourceLineInFunction { function: &name, ..SourceLineInFunction::default() };
                self.lists.push(self.names.intern_frame(granularity, position));
                continue;
            }
            let line = if has_lines { frame.line.max(0) } else { 0 };
            let mut add = |inlined| {
                pending.push(Pending { function: frame.function, line, inlined, place: self.lists.len() as u32 });
                self.lists.push(0);
            };
            add(None);
            if let Some(callee) = frames.get(at + 1).filter(|_| granularity == FrameGranularity::Position) {
                add(Some(callee.function));
            }
        }
    }

    fn name_frames_of_function(&mut self, matcher: &StackFilterLocationMatcher<'_>, frames: &mut [Pending]) {
        let symbols = matcher.symbols;
        let view = symbols.function(frames[0].function);
        frames.sort_unstable_by_key(|frame| (frame.line, frame.inlined));
        for same in frames.chunk_by(|one, next| (one.line, one.inlined) == (next.line, next.inlined)) {
            let position = SourceLineInFunction {
                function: view.name,
                file: view.filename,
                start_line: view.start_line,
                line: same[0].line,
                inlined: same[0].inlined.map_or("", |callee| symbols.function(callee).name),
            };
            let name = self.names.intern_frame(matcher.filter.granularity, position);
            for frame in same {
                self.lists[frame.place as usize] = name;
            }
        }
    }
}

/// A counting sort, because the ids of functions are dense.
fn sort_by_function(frames: Vec<Pending>) -> Vec<Pending> {
    let mut next_positions: Vec<u32> = Vec::new();
    for frame in &frames {
        *slot(&mut next_positions, frame.function) += 1;
    }
    let mut start = 0;
    for position in &mut next_positions {
        let count = std::mem::replace(position, start);
        start += count;
    }
    let mut sorted = vec![Pending::default(); frames.len()];
    for frame in frames {
        let position = &mut next_positions[frame.function as usize];
        sorted[*position as usize] = frame;
        *position += 1;
    }
    sorted
}
