//! Reads the paths of source files, and recognises those of scripting languages.

use std::borrow::Cow;
use std::sync::LazyLock;

use foldhash::HashSet;

/// The extensions of source files that profilers of scripting languages put into function names.
#[rustfmt::skip]
const SCRIPT_EXTENSIONS: [&str; 19] = [
    "py", "pyx", "js", "mjs", "cjs", "jsx", "ts", "mts", "cts", "tsx", "vue", "svelte", "rb", "erb", "haml", "jbuilder", "rake", "php",
    "phtml",
];
/// The file extensions of template languages that are recognised only in file paths. In a function name they are ambiguous: `Cart.builder`
/// is a method, not a `.builder` template.
const TEMPLATE_EXTENSIONS: [&str; 10] =
    ["builder", "slim", "ru", "html", "j2", "jinja", "jinja2", "ejs", "pug", "twig"];

/// Returns a source file's path with forward slashes, and without a scheme such as `file://`.
#[inline]
pub fn normalise_path(file: &str) -> Cow<'_, str> {
    let path = split_around(file, "://").map_or(file, |(_, path)| path);
    if path.contains('\\') { path.replace('\\', "/").into() } else { path.into() }
}

/// Whether a path is a source file of Python, JavaScript, Ruby or PHP.
pub fn is_script_file(file: &str) -> bool {
    extension_of(file).is_some_and(is_script_extension)
}

/// Whether a path is a script or a template.
pub fn is_interpreted(file: &str) -> bool {
    static EXTENSIONS: LazyLock<HashSet<&str>> =
        LazyLock::new(|| SCRIPT_EXTENSIONS.into_iter().chain(TEMPLATE_EXTENSIONS).collect());
    extension_of(file).is_some_and(|extension| EXTENSIONS.contains(extension))
}

/// Whether an extension, without its dot, is that of a [script file](is_script_file).
#[inline]
pub fn is_script_extension(extension: &str) -> bool {
    static EXTENSIONS: LazyLock<HashSet<&str>> = LazyLock::new(|| SCRIPT_EXTENSIONS.into_iter().collect());
    EXTENSIONS.contains(extension)
}

fn extension_of(file: &str) -> Option<&str> {
    file.bytes().rposition(|byte| byte == b'.').map(|dot| &file[dot + 1..])
}

/// Like `split_once`, but much faster for a text that lacks the separator, as most names do.
#[inline]
pub fn split_around<'a>(text: &'a str, separator: &str) -> Option<(&'a str, &'a str)> {
    let first = separator.bytes().next()?;
    memchr::memchr(first, text.as_bytes()).and_then(|_| text.split_once(separator))
}
