//! Filters DuckDB's CSV output. As in `flamelake query`, a cell that a spreadsheet would run as a formula gets a leading `'`.

use std::io::{BufRead, Write};

use crate::output::rows::is_plain_cell;
use crate::output::terminal::escape_controls;

/// Copies CSV (RFC 4180) cell by cell. If `is_terminal` is set, control characters are escaped too.
pub(super) fn copy(mut csv: impl BufRead, mut out: impl Write, is_terminal: bool) -> std::io::Result<()> {
    let mut cell = Vec::new();
    let mut is_quoted = false;
    loop {
        let bytes = csv.fill_buf()?;
        let length = bytes.len();
        for byte in bytes {
            cell.push(*byte);
            is_quoted ^= *byte == b'"';
            if !is_quoted && matches!(byte, b',' | b'\n') {
                write(&cell, &mut out, is_terminal)?;
                cell.clear();
            }
        }
        if length == 0 {
            write(&cell, &mut out, is_terminal)?;
            return out.flush();
        }
        csv.consume(length);
    }
}

/// Writes one cell, including its trailing separator.
fn write(cell: &[u8], out: &mut impl Write, is_terminal: bool) -> std::io::Result<()> {
    let text = String::from_utf8_lossy(cell);
    let content = text.trim_end_matches([',', '\r', '\n']);
    let (quote, rest) = text.split_at(usize::from(text.starts_with('"')));
    let mark = if is_plain_cell(content.trim_matches('"')) { "" } else { "'" };
    let whole = format!("{quote}{mark}{rest}");
    out.write_all(if is_terminal { escape_controls(&whole) } else { whole.as_str().into() }.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copied(csv: &str, is_terminal: bool) -> String {
        let mut out = Vec::new();
        // The buffer is small enough to split cells and line endings.
        copy(std::io::BufReader::with_capacity(3, csv.as_bytes()), &mut out, is_terminal).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn formulas_become_texts() {
        let csv = "name,value\r\n=1+1,-2.5\n\"=a(\"\"x\"\",1)\",+3e4\n\"a\n=b\",-[NSObject init]\n,@x";
        let expected = "name,value\r\n'=1+1,-2.5\n\"'=a(\"\"x\"\",1)\",+3e4\n\"a\n=b\",'-[NSObject init]\n,'@x";
        assert_eq!(copied(csv, false), expected);
        assert_eq!(copied("a\x1bb,c\r\n", true), "a\\u001bb,c\r\n");
        assert_eq!(copied("", false), "");
    }
}
