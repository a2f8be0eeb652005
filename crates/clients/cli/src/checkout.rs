//! Finds the source file of a function in the user's checkout.
//!
//! The path comes from a profile, which anybody with a token can push. So only files within the checkout are read, and only if they fit.

use std::path::{Path, PathBuf};

use flamelake_analysis::report::LineRow;
use flamelake_config::read_text;

/// A declaration can follow the line that a profile states, because decorators and attributes come first.
const DECLARATION_LINES: usize = 4;

/// Returns the lines of the file that `rows` are in, or a sentence that says why they cannot be shown.
pub(crate) fn read_source(folder: &Path, function: &str, rows: &[LineRow]) -> Result<Vec<String>, String> {
    let Some(last) = rows.last().filter(|row| row.place.line > 0 && !row.place.file.is_empty()) else {
        return Err("The profile does not state the file and the lines of this function.".to_owned());
    };
    let mut problem = None;
    for path in find_candidates(folder, &last.place.file) {
        let text = read_text(&path)
            .or_else(|_| std::fs::read(&path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()));
        let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
        let lines: Vec<String> = text.lines().map(str::to_owned).collect();
        let Some(why) = find_misfit(&lines, function, rows) else { return Ok(lines) };
        problem.get_or_insert(format!(
            "{} does not fit the profile: {why}. Check out the version that ran.",
            path.display()
        ));
    }
    Err(problem.unwrap_or_else(|| {
        "The file is not in this folder. To see the source, run the command in its checkout.".to_owned()
    }))
}

/// Lists the files whose path is an end of `file`, the longest first, from this folder or one above it within the repository.
fn find_candidates(folder: &Path, file: &str) -> Vec<PathBuf> {
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let root = folder.ancestors().find(|above| above.join(".git").exists()).unwrap_or(&folder);
    let parts: Vec<&str> = file.split(['/', '\\']).filter(|part| !part.is_empty() && !part.starts_with('.')).collect();
    let paths = (0..parts.len()).flat_map(|start| {
        let end = parts[start..].join("/");
        folder.ancestors().take_while(|above| above.starts_with(root)).map(move |above| above.join(&end))
    });
    paths.filter_map(|path| path.canonicalize().ok()).filter(|path| path.starts_with(root) && path.is_file()).collect()
}

fn find_misfit(lines: &[String], function: &str, rows: &[LineRow]) -> Option<String> {
    for number in rows.iter().map(|row| row.place.line).filter(|line| *line > 0) {
        match lines.get(number as usize - 1).map(|line| line.trim()) {
            None => return Some(format!("it ends before line {number}")),
            Some(line) if line.is_empty() || line.starts_with("//") || line.starts_with("# ") => {
                return Some(format!("line {number} has a cost, but no code"));
            }
            Some(_) => {}
        }
    }
    let (name, start) = (declared_name(function)?, usize::try_from(rows.last()?.start_line).unwrap_or(0));
    if start == 0 {
        return (!lines.iter().any(|line| line.contains(name))).then(|| format!("it has no {name}"));
    }
    // The compiler of Go states the very line of the declaration.
    let count = if rows.last()?.place.file.ends_with(".go") { 1 } else { DECLARATION_LINES };
    let is_declared = lines.iter().skip(start - 1).take(count).any(|line| line.contains(name));
    (!is_declared).then(|| format!("{name} does not begin at line {start}"))
}

/// The word that the source has for a function. Closures and generated functions have none.
fn declared_name(function: &str) -> Option<&str> {
    let name = function.trim_end_matches("[...]").rsplit(['.', ':', '#', ' ']).next()?;
    let is_word = name.chars().all(|char| char.is_alphanumeric() || char == '_');
    let is_generated = ["", "func", "gowrap", "deferwrap", "init"].contains(&name.trim_end_matches(char::is_numeric));
    (is_word && !is_generated && !function.contains("block ")).then_some(name)
}

#[cfg(test)]
mod tests {
    use flamelake_analysis::report::Place;

    use super::*;

    #[test]
    fn only_a_file_of_the_checkout_that_fits_is_read() {
        let outside = tempfile::tempdir().unwrap();
        let checkout = outside.path().join("shop");
        std::fs::create_dir_all(checkout.join(".git")).unwrap();
        std::fs::create_dir_all(checkout.join("cart")).unwrap();
        for path in [checkout.join("cart/cart.go"), outside.path().join("secret.go")] {
            std::fs::write(path, "package cart\r\n\r\nfunc Add() {\r\n\twork()\r\n}\r\n").unwrap();
        }
        let read = |file: &str, start_line, line| {
            let row = LineRow { place: Place { file: file.to_owned(), line }, start_line, ..LineRow::default() };
            read_source(&checkout.join("cart"), "shop/cart.Add", &[row])
        };
        for file in ["/build/shop/cart/cart.go", r"C:\src\cart\cart.go", "./cart.go"] {
            assert_eq!(read(file, 3, 4).unwrap()[3], "\twork()");
        }
        for (start, line, why) in [(2, 4, "does not begin at line 2"), (3, 9, "ends before line 9"), (0, 2, "no code")]
        {
            assert!(read("cart.go", start, line).unwrap_err().contains(why));
        }
        for file in ["../../secret.go", outside.path().join("secret.go").to_str().unwrap()] {
            assert!(read(file, 3, 4).unwrap_err().contains("not in this folder"));
        }
    }
}
