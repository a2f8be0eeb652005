//! Says how much an OTLP location knows of its source code. Only the lines whose function has a name are stored.

use flamelake_pprof::SymbolFlags;

use super::dictionary::{Dictionary, Location};
use super::index::at;
use super::wire::Function;

/// Describes the lines of a location whose functions have names.
#[derive(Clone, Copy)]
pub(super) struct NamedLines {
    pub(super) count: usize,
    pub(super) has_any_file: bool,
    /// What the location contributes to the flags of its mapping.
    pub(super) flags: SymbolFlags,
}

impl NamedLines {
    pub(super) fn from_location(tables: &Dictionary<'_>, location: &Location<'_>) -> Self {
        let mut count = 0;
        let (mut has_any_file, mut has_all_files, mut has_all_numbers) = (false, true, true);
        for line in location.lines {
            let Some((function, _)) = find_name(tables, line.function_index) else { continue };
            count += 1;
            has_any_file |= !tables.text(function.filename_strindex).is_empty();
            has_all_files &= function.filename_strindex > 0;
            has_all_numbers &= line.line > 0;
        }
        let functions = count > 0 && count == location.lines.len();
        let flags = SymbolFlags {
            functions,
            filenames: functions && has_all_files,
            line_numbers: functions && has_all_numbers,
            inline_frames: count > 1,
        };
        Self { count, has_any_file, flags }
    }
}

/// Returns a function with the string index of its name, or of its system name if the name is missing. Returns `None` if both are missing.
#[inline]
pub(super) fn find_name<'a>(tables: &'a Dictionary<'_>, index: i32) -> Option<(&'a Function, i32)> {
    let function = at(&tables.function_table, index).filter(|_| index != 0)?;
    let has_text = |index: &i32| !tables.text(*index).is_empty();
    let name = [function.name_strindex, function.system_name_strindex].into_iter().find(has_text)?;
    (name != 0).then_some((function, name))
}
