//! Normalises function names, so that a function always has the same name and different functions
//! have different names (docs/ingest.md#names-of-functions).

use flamelake_frame_names::frame_name::FrameName;
use flamelake_frame_names::source_file::is_script_file;
use hashbrown::HashMap;

use crate::scan::ScannedProfile;
use crate::texts::{StringBuffers, add_text};

type Map<Key, Value> = HashMap<Key, Value, foldhash::fast::RandomState>;

/// [`disambiguate_names`] skips functions whose name or path is longer than this many bytes. That bounds the processing time, because a
/// small profile can refer to one long string many times.
const TEXT_BYTES_MAX: usize = 512;
/// Maximum total size of the function names that are generated for one profile.
const NAMES_BYTES_MAX: usize = 8 << 20;

/// Moves file names and line numbers that are embedded in function names to their own fields, and
/// removes embedded addresses.
pub(crate) fn split_names(profile: &mut ScannedProfile, message: &[u8], rewritten: &mut Vec<u8>) {
    let mut known = Map::default();
    let mut lines = Map::default();
    for function in &mut profile.functions {
        let span = profile.strings[function.name as usize];
        let name = StringBuffers { message, rewritten }.get(span);
        // Many functions can refer to one long name, which must be read only once.
        if name.len() <= TEXT_BYTES_MAX && !FrameName::may_have_parts(name) {
            continue;
        }
        let split = *known.entry(function.name).or_insert_with(|| {
            let text = StringBuffers { message, rewritten }.str(span);
            let FrameName { function, file, line } =
                Some(FrameName::parse(&text)).filter(|name| name.function != text)?;
            let parts = [function.into_owned(), file.to_owned()];
            let [name, file] = parts.map(|text| {
                if text.is_empty() { Some(0) } else { add_text(&mut profile.strings, message, rewritten, &text) }
            });
            Some((i64::from(name?), i64::from(file?), line))
        });
        if let Some((name, file, line)) = split {
            function.name = name;
            function.system_name = 0;
            function.filename = if function.filename == 0 { file } else { function.filename };
            lines.insert(function.id, line);
        }
    }
    if lines.is_empty() {
        return;
    }
    for line in profile.lines.iter_mut().filter(|line| line.line == 0) {
        line.line = lines.get(&line.function_id).copied().unwrap_or(0);
    }
}

/// In scripting languages, functions in different files often have the same name. This appends the file name to such functions. Special
/// methods such as `__init__` always get the file name, because most classes have them.
pub(crate) fn disambiguate_names(profile: &mut ScannedProfile, message: &[u8], rewritten: &mut Vec<u8>) {
    let texts = StringBuffers { message, rewritten };
    let text = |at: i64| {
        str::from_utf8(Some(texts.get(profile.strings[at as usize])).filter(|bytes| bytes.len() <= TEXT_BYTES_MAX)?)
            .ok()
    };
    // Each entry describes a function: its name, the name of its source file, the file's whole path, its start line, and its index.
    let mut all: Vec<_> = profile
        .functions
        .iter()
        .enumerate()
        .filter_map(|(at, function)| {
            let file = text(function.filename).filter(|file| is_script_file(file))?;
            Some((text(function.name).filter(|name| !name.is_empty())?, end_of(file, 1), file, function.start_line, at))
        })
        .collect();
    all.sort_unstable();
    let mut names = Vec::new();
    let mut bytes = 0;
    for namesakes in all.chunk_by(|one, other| one.0 == other.0) {
        let (name, _, first_file, first_line, _) = namesakes[0];
        let is_special = name.starts_with("__") && name.ends_with("__");
        if !is_special && namesakes.iter().all(|&(_, _, file, line, _)| (file, line) == (first_file, first_line)) {
            continue;
        }
        for alike in namesakes.chunk_by(|one, other| one.1 == other.1) {
            let files: Vec<_> = alike.chunk_by(|one, other| one.2 == other.2).collect();
            let are_distinct = |parts: &usize| {
                files.iter().map(|in_file| (end_of(in_file[0].2, *parts), ())).collect::<Map<_, _>>().len()
                    == files.len()
            };
            // Show only as many trailing path components as are needed to distinguish the files.
            let parts = (1..=4).find(are_distinct).unwrap_or(usize::MAX);
            for (own, &(_, _, file, line, at)) in
                files.iter().flat_map(|own| own.iter().map(move |function| (own, function)))
            {
                let line = if own[0].3 == own[own.len() - 1].3 { String::new() } else { format!(":{line}") };
                bytes += name.len() + file.len();
                names.extend(
                    (bytes <= NAMES_BYTES_MAX).then(|| (at, format!("{name} ({}{line})", end_of(file, parts)))),
                );
            }
        }
    }
    for (at, name) in names {
        if let Some(name) = add_text(&mut profile.strings, message, rewritten, &name) {
            profile.functions[at].name = name.into();
        }
    }
}

/// Returns the last `parts` components of a path. The start of a path is not used, because it often
/// differs between machines.
fn end_of(path: &str, parts: usize) -> &str {
    path.rmatch_indices(['/', '\\']).nth(parts - 1).map_or(path, |(at, _)| &path[at + 1..])
}
