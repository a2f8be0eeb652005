//! Lists the JavaScript frames that a source map can resolve, and replaces them with their original
//! names and positions.

use flamelake_debug_files::source_map::JavaScriptStackFrame;
use hashbrown::{HashMap, HashSet};

use crate::language::Language;
use crate::scan::{RawFunction, ScannedProfile};
use crate::texts::{StringBuffers, add_text};

/// Frames whose name or path is longer than this many bytes are not resolved. That bounds the processing time, because a small profile can
/// refer to one long string many times.
const TEXT_BYTES_MAX: usize = 512;
/// Maximum number of frames per profile that are looked up in source maps.
const FRAMES_MAX: usize = 50_000;

/// Lists the JavaScript stack frames to look up in source maps: one entry for each of the profile's line records that has a column number.
///
/// The list ends with one extra entry per script, with column 0. These entries let the server find a script's source map even if the
/// profile lacks column numbers, so that it can warn the sender. The list is empty if all scripts belong to libraries or the runtime.
pub(crate) fn list(
    profile: &ScannedProfile,
    texts: StringBuffers<'_>,
    language: Language,
) -> Vec<JavaScriptStackFrame> {
    if profile.line_columns.is_empty() && !matches!(language, Language::NodeJs | Language::Unknown) {
        return Vec::new();
    }
    let scripts = list_scripts(profile, texts);
    if scripts.is_empty() {
        return scripts;
    }
    let functions: HashMap<u64, &RawFunction> =
        profile.functions.iter().map(|function| (function.id, function)).collect();
    let text = |at: i64| {
        Some(profile.strings[at as usize])
            .filter(|span| span.len as usize <= TEXT_BYTES_MAX)
            .map(|span| texts.str(span))
    };
    let to_frame = |&(at, start_column): &(u32, u32)| {
        let line = profile.lines.get(at as usize)?;
        let function = functions.get(&line.function_id)?;
        let name = text(function.name)?;
        let file = text(function.filename).filter(|file| is_own_script(file))?;
        let sampled = u32::try_from(line.line).ok()?;
        let start_line = u32::try_from(function.start_line).ok().filter(|line| *line > 0).unwrap_or(sampled);
        // Pyroscope's Node.js SDK names functions `file:function:line`, so extract the middle part.
        let inner = name.strip_suffix(&format!(":{sampled}")).and_then(|name| name.rsplit_once(':'));
        let function = inner.map_or(&*name, |(_, function)| function).to_owned();
        Some(JavaScriptStackFrame { function, file: file.into_owned(), start_line, start_column, line: sampled })
    };
    profile
        .line_columns
        .iter()
        .take(FRAMES_MAX)
        .map(|position| to_frame(position).unwrap_or_default())
        .chain(scripts)
        .collect()
}

fn list_scripts(profile: &ScannedProfile, texts: StringBuffers<'_>) -> Vec<JavaScriptStackFrame> {
    let files: HashSet<i64> = profile.functions.iter().map(|function| function.filename).collect();
    let spans = files.into_iter().map(|at| profile.strings[at as usize]);
    let paths = spans.filter(|span| span.len as usize <= TEXT_BYTES_MAX).map(|span| texts.str(span));
    let scripts = paths.filter(|path| is_own_script(path)).take(FRAMES_MAX);
    scripts.map(|path| JavaScriptStackFrame { file: path.into_owned(), ..JavaScriptStackFrame::default() }).collect()
}

fn is_own_script(file: &str) -> bool {
    let path = file.split(['?', '#']).next().unwrap_or_default();
    [".js", ".mjs", ".cjs"].iter().any(|end| path.ends_with(end)) && !path.contains("node_modules/")
}

/// Replaces JavaScript frames with their original names and positions from source maps. The originals must be in the order of [`list`].
/// Each line gets its own function entry, because minified code has many different functions with the same name.
pub(crate) fn replace(
    profile: &mut ScannedProfile,
    message: &[u8],
    rewritten: &mut Vec<u8>,
    originals: &[Option<JavaScriptStackFrame>],
) {
    let mut last_id = profile.functions.iter().map(|function| function.id).max().unwrap_or(0);
    let mut known: HashMap<&str, u32> = HashMap::new();
    for (&(at, _), original) in profile.line_columns.iter().zip(originals) {
        let Some(original) = original else { continue };
        let [name, filename] = [&original.function, &original.file].map(|text| {
            let index = known
                .get(text.as_str())
                .copied()
                .or_else(|| add_text(&mut profile.strings, message, rewritten, text))?;
            known.insert(text, index);
            Some(i64::from(index))
        });
        let (Some(id), Some(name), Some(filename)) = (last_id.checked_add(1), name, filename) else { return };
        profile.functions.push(RawFunction {
            id,
            name,
            system_name: 0,
            filename,
            start_line: original.start_line.into(),
        });
        let line = &mut profile.lines[at as usize];
        line.function_id = id;
        line.line = original.line.into();
        last_id = id;
    }
    // Clear the names of the functions that no line refers to any more. Such a function may have the same name as its replacement. The
    // later step that makes function names unique would wrongly treat that as a name clash.
    let used: HashSet<u64> = profile.lines.iter().map(|line| line.function_id).collect();
    for function in profile.functions.iter_mut().filter(|function| !used.contains(&function.id)) {
        function.name = 0;
    }
}
