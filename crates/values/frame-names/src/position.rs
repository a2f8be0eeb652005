//! Encodes a source position (function, file and line) as the name of a stack frame, and decodes it again. Each source line then looks like
//! a separate function, so the query that sums values per function can return sums per line.

use std::fmt::Write as _;

use flamelake_model::StatusError;
use flamelake_model::function_selector::FunctionRegex;

use crate::unnamed_frame::name_without_address;

/// A source line within a function. It can also represent an inlined call on that line, in which case the field `inlined` names the called
/// function.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceLineInFunction<'a> {
    /// The name of the function.
    pub function: &'a str,
    /// The function's source file.
    pub file: &'a str,
    /// The function's first line, or 0 if it is unknown.
    pub start_line: i64,
    /// The line within the source file, or 0 if it is unknown.
    pub line: i64,
    /// The name of the function that is inlined at this line. Empty for the position of the line itself.
    pub inlined: &'a str,
}

impl<'a> SourceLineInFunction<'a> {
    /// Encodes the position as a frame name. The parts are separated by NUL, which no language allows in a name.
    pub fn encode_as_frame_name(self) -> String {
        let Self { function, file, start_line, line, inlined } = self;
        // Allocate the string once. A result can have such a name for every line of a program, and `format!` would reallocate each name
        // several times.
        let mut name = String::with_capacity(function.len() + file.len() + inlined.len() + 16);
        write!(name, "{function}\0{file}\0{start_line}\0{line}\0{inlined}").expect("a string accepts any text");
        name
    }

    /// Reverses [`encode_as_frame_name`](Self::encode_as_frame_name).
    pub fn decode_from_frame_name(name: &'a str) -> Option<Self> {
        let mut parts = name.rsplitn(5, '\0');
        let inlined = parts.next()?;
        let line = parts.next()?.parse().ok()?;
        let start_line = parts.next()?.parse().ok()?;
        Some(Self { inlined, line, start_line, file: parts.next()?, function: parts.next()? })
    }

    /// Returns a regular expression that matches the encoded names of all positions in a function.
    pub fn regex_for_lines_of_function(function: &str) -> Result<FunctionRegex, StatusError> {
        FunctionRegex::new(&format!("{}\\x00.*", regex_syntax::escape(function)))
    }
}

/// Whether a frame is named after an address.
pub fn is_address(frame: &str) -> bool {
    rename_address(frame).is_some()
}

/// Returns the name that a frame has without its address, also if the name encodes a position. `None` if the frame is not an address.
pub fn rename_address(frame: &str) -> Option<String> {
    if !frame.ends_with('\0') {
        return name_without_address(frame);
    }
    let position = SourceLineInFunction::decode_from_frame_name(frame)?;
    Some(
        SourceLineInFunction { function: &name_without_address(position.function)?, ..position }.encode_as_frame_name(),
    )
}
