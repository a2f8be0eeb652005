//! Names of frames that the querier can take apart again. With them, a table of functions is a table of lines.

use std::fmt::Write as _;

use crate::StatusError;
use crate::function_regex::FunctionRegex;

/// A line of a function, or one of the calls that are inlined there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position<'a> {
    /// The name of the function.
    pub function: &'a str,
    /// Its source file.
    pub file: &'a str,
    /// Its first line, or 0.
    pub start_line: i64,
    /// The line, or 0.
    pub line: i64,
    /// The inlined function. It is empty for the line itself.
    pub inlined: &'a str,
}

impl<'a> Position<'a> {
    /// Joins the parts with a character that no language allows in a name.
    pub fn to_name(self) -> String {
        let Self { function, file, start_line, line, inlined } = self;
        // A table has a name for every line of a program, and `format!` would grow each several times.
        let mut name = String::with_capacity(function.len() + file.len() + inlined.len() + 16);
        write!(name, "{function}\0{file}\0{start_line}\0{line}\0{inlined}").expect("a string accepts any text");
        name
    }

    /// Reverses [`to_name`](Self::to_name).
    pub fn from_name(name: &'a str) -> Option<Self> {
        let mut parts = name.rsplitn(5, '\0');
        let inlined = parts.next()?;
        let line = parts.next()?.parse().ok()?;
        let start_line = parts.next()?.parse().ok()?;
        Some(Self { inlined, line, start_line, file: parts.next()?, function: parts.next()? })
    }

    /// Matches the names of all positions in a function.
    pub fn all_in(function: &str) -> Result<FunctionRegex, StatusError> {
        FunctionRegex::new(&format!("{}\\x00.*", regex_syntax::escape(function)))
    }
}
