//! Encodes a source position (function, file and line) as the name of a stack frame, and decodes it again. Each source line then looks like
//! a separate function, so the query that sums values per function can return sums per line.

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
        let mut name = String::new();
        self.append_frame_name(&mut name);
        name
    }

    /// Like [`encode_as_frame_name`](Self::encode_as_frame_name), but appends the name to `out`. A result can have such a name for every
    /// line of a program, so this avoids allocations and the overhead of `write!`.
    pub fn append_frame_name(self, out: &mut String) {
        let Self { function, file, start_line, line, inlined } = self;
        let mut digits = [itoa::Buffer::new(); 2];
        let [start_digits, line_digits] = &mut digits;
        let parts = [function, file, start_digits.format(start_line), line_digits.format(line), inlined];
        for (at, part) in parts.into_iter().enumerate() {
            if at > 0 {
                out.push('\0');
            }
            // The pointer of an empty text may dangle, which makes copying it very slow on some CPUs.
            if !part.is_empty() {
                out.push_str(part);
            }
        }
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
