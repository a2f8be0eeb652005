//! Finds the source file of a function in the user's checkout.
//!
//! The file path comes from a profile and is untrusted, because anyone with a token can push profiles. Only files
//! inside the checkout or Go's module cache are read, and they are shown only if their contents match the profile.

use std::path::{Path, PathBuf};

use flamelake_config::read_text;
use flamelake_readings::report::SourceLineCost;

/// Number of source lines to search for a function's declaration. The search begins at the start line that the profile states, which may be
/// a decorator or attribute above the declaration.
const DECLARATION_LINES: usize = 4;
/// Maximum number of folders to search for the source file of a JVM class.
const FOLDERS_MAX: usize = 100_000;

/// Reads the source file of `function` and returns its lines. `rows` holds the function's cost for each source line, and also the name of
/// the file. The error is a sentence that tells the user why the source cannot be shown.
pub(crate) fn read_source(folder: &Path, function: &str, rows: &[SourceLineCost]) -> Result<Vec<String>, String> {
    let class = class_path(function);
    let Some(last) = rows.last().filter(|row| row.place.line > 0 && (!row.place.file.is_empty() || class.is_some()))
    else {
        return Err("The profile does not state the file and the lines of this function.".to_owned());
    };
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let root = folder.ancestors().find(|above| above.join(".git").exists()).unwrap_or(&folder);
    let file = &last.place.file;
    let mut problem = None;
    let paths = match class.filter(|_| file.is_empty() || !file.contains('/') && is_jvm_source(Path::new(file))) {
        Some(class) => find_class(root, &class),
        None => find_module_file(file).into_iter().chain(find_by_path(root, &folder, file)).collect(),
    };
    for path in paths {
        let text = read_text(&path)
            .or_else(|_| std::fs::read(&path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()));
        let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
        let lines: Vec<String> = text.lines().map(str::to_owned).collect();
        let Some(why) = find_mismatch(&lines, function, rows) else { return Ok(lines) };
        problem.get_or_insert(format!(
            "{} does not fit the profile: {why}. Check out the version that ran.",
            path.display()
        ));
    }
    Err(problem.unwrap_or_else(|| {
        "The file is not in this folder. To see the source, run the command in its checkout.".to_owned()
    }))
}

/// Finds the local files that may be `file`, a path from a profile. For `/build/shop/cart.go`, it tries `build/shop/cart.go`,
/// `shop/cart.go` and `cart.go`, and returns matches in that order. Each is looked up in `folder` and its parents up to `root`.
fn find_by_path(root: &Path, folder: &Path, file: &str) -> Vec<PathBuf> {
    // Remove version suffixes such as `@v1.2.3` from the path. Go adds them to module folders when it builds with `-trimpath`, but the
    // checkout does not have them.
    let parts = split_path(file).map(|part| part.split_once("@v").map_or(part, |(folder, _)| folder));
    let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
    let paths = (0..parts.len()).flat_map(|start| {
        let end = parts[start..].join("/");
        folder.ancestors().take_while(|above| above.starts_with(root)).map(move |above| above.join(&end))
    });
    paths.filter_map(|path| path.canonicalize().ok()).filter(|path| path.starts_with(root) && path.is_file()).collect()
}

fn split_path(file: &str) -> impl Iterator<Item = &str> {
    file.split(['/', '\\']).filter(|part| !part.is_empty() && !part.starts_with('.'))
}

fn find_module_file(file: &str) -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let workspace = || {
        variable("GOPATH")
            .and_then(|list| std::env::split_paths(&list).next())
            .or_else(|| Some(std::env::home_dir()?.join("go")))
    };
    find_in_modules(&variable("GOMODCACHE").map(PathBuf::from).or_else(|| Some(workspace()?.join("pkg/mod")))?, file)
}

/// Finds a file in Go's module cache. The cache escapes each uppercase letter of a module path as `!` followed by the
/// lowercase letter.
fn find_in_modules(cache: &Path, file: &str) -> Option<PathBuf> {
    let (module, rest) = file.rsplit_once("/pkg/mod/").map_or(file, |(_, inside)| inside).split_once("@v")?;
    let escape =
        |it: char| if it.is_ascii_uppercase() { format!("!{}", it.to_ascii_lowercase()) } else { it.to_string() };
    let inside = format!("{}@v{rest}", module.chars().map(escape).collect::<String>());
    let cache = cache.canonicalize().ok()?;
    let path = cache.join(split_path(&inside).collect::<PathBuf>()).canonicalize().ok()?;
    (path.starts_with(&cache) && path.extension()? == "go" && path.is_file()).then_some(path)
}

/// Returns the path of a JVM method's outermost class: `com/acme/Cart` for `com.acme.Cart$Item.add`. JVM profiles
/// contain no file paths.
fn class_path(function: &str) -> Option<String> {
    let (class, _) = function.split('(').next()?.rsplit_once('.')?;
    let path = class.split('$').next()?.replace('.', "/");
    path.rsplit('/').next()?.starts_with(char::is_uppercase).then_some(path)
}

fn is_jvm_source(path: &Path) -> bool {
    path.extension().is_some_and(|own| ["java", "kt", "scala", "groovy"].iter().any(|known| own == *known))
}

/// Finds the source files of a JVM class. Searches the whole repository, because source layouts differ between build
/// tools. Symbolic links are not followed.
fn find_class(root: &Path, class: &str) -> Vec<PathBuf> {
    // Kotlin puts the functions of `Cart.kt` into the class `CartKt`.
    let ends = [class, class.strip_suffix("Kt").unwrap_or(class)];
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];
    for _ in 0..FOLDERS_MAX {
        let Some(folder) = folders.pop() else { break };
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
            if kind.is_dir() && !entry.file_name().to_string_lossy().starts_with('.') && !path.ends_with("node_modules")
            {
                folders.push(path);
            } else if kind.is_file()
                && is_jvm_source(&path)
                && ends.iter().any(|end| path.with_extension("").ends_with(end))
            {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Checks that a source file matches the lines in the profile. Returns the reason if it does not.
fn find_mismatch(lines: &[String], function: &str, rows: &[SourceLineCost]) -> Option<String> {
    for number in rows.iter().map(|row| row.place.line).filter(|line| *line > 0) {
        match lines.get(number as usize - 1).map(|line| line.trim()) {
            None => return Some(format!("it ends before line {number}")),
            Some(line) if line.is_empty() || line.starts_with("//") || line.starts_with("# ") => {
                return Some(format!("line {number} has a cost, but no code"));
            }
            Some(_) => {}
        }
    }
    let name = declared_name(function)?;
    let start = usize::try_from(rows.last()?.start_line).unwrap_or(0);
    if start == 0 {
        return (!lines.iter().any(|line| line.contains(name))).then(|| format!("it has no {name}"));
    }
    // Go profiles give the exact line of a function's declaration, so check only that line. For other languages, also check the next few
    // lines.
    let count = if rows.last()?.place.file.ends_with(".go") { 1 } else { DECLARATION_LINES };
    let is_declared = lines.iter().skip(start - 1).take(count).any(|line| line.contains(name));
    (!is_declared).then(|| format!("{name} does not begin at line {start}"))
}

/// Returns the identifier under which a function is declared in the source, or `None` for closures and generated
/// functions.
fn declared_name(function: &str) -> Option<&str> {
    let name = function.trim_end_matches("[...]").rsplit(['.', ':', '#', ' ']).next()?;
    let is_word = name.chars().all(|char| char.is_alphanumeric() || char == '_');
    let is_generated = ["", "func", "gowrap", "deferwrap", "init"].contains(&name.trim_end_matches(char::is_numeric));
    (is_word && !is_generated && !function.contains("block ")).then_some(name)
}

#[cfg(test)]
mod tests {
    use flamelake_readings::report::SourceFileLine;

    use super::*;

    fn write(path: PathBuf, text: &str) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    #[test]
    fn classes_and_modules_are_found_where_their_tools_keep_them() {
        let root = tempfile::tempdir().unwrap();
        write(root.path().join("shop/src/main/java/com/acme/Cart.java"), "class Cart {\n  void add() { work(); }\n}\n");
        write(root.path().join("libs/price/price.go"), "package price\nfunc Of() { work() }\n");
        let read = |function, file: &str| {
            let row = SourceLineCost {
                place: SourceFileLine { file: file.to_owned(), line: 2 },
                ..SourceLineCost::default()
            };
            read_source(root.path(), function, &[row]).map(|lines| lines[0].clone())
        };
        for (function, file) in [("com/acme/Cart.add", ""), ("com.acme.Cart$Item.add(int)", "Cart.java")] {
            assert_eq!(read(function, file).unwrap(), "class Cart {");
        }
        assert!(read("org/other/Cart.add", "").unwrap_err().contains("not in this folder"));
        assert_eq!(
            read("acme.com/mono/libs/price.Of", "acme.com/mono/libs/price@v0.0.0/price.go").unwrap(),
            "package price"
        );

        let cache = root.path().join("cache");
        write(cache.join("github.com/!burnt!sushi/toml@v1.2.0/lex.go"), "");
        for file in
            ["github.com/BurntSushi/toml@v1.2.0/lex.go", "/go/pkg/mod/github.com/!burnt!sushi/toml@v1.2.0/lex.go"]
        {
            assert!(find_in_modules(&cache, file).is_some(), "{file}");
        }
        assert_eq!(find_in_modules(&cache, "x@v1/../../libs/price/price.go"), None);
    }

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
            let row = SourceLineCost {
                place: SourceFileLine { file: file.to_owned(), line },
                start_line,
                ..SourceLineCost::default()
            };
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
