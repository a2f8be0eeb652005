//! Lists the files of a folder, and derives labels and kinds from their paths: `shop/cpu.pb.gz`, `shop-heap.pprof`,
//! `service_name=shop,pod=a/wall.folded`.

use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, ensure};
use flamelake_formats::is_short_profile_type_name;
use flamelake_model::label_name::SERVICE_NAME;
use flamelake_model::text_repair::repair_text;

/// Maximum number of files. A folder with more was probably given by mistake.
const FILES_MAX: usize = 100_000;
/// File extensions that name a format or a compression.
const EXTENSIONS: [&str; 22] = [
    "gz",
    "pb",
    "pprof",
    "prof",
    "profile",
    "jfr",
    "folded",
    "collapsed",
    "stacks",
    "txt",
    "json",
    "cpuprofile",
    "speedscope",
    "out",
    "trie",
    "tree",
    "lines",
    "otlp",
    "perf",
    "pstats",
    "callgrind",
    "kcg",
];
/// Words in file names that indicate what a profile measures, each with the matching value of `--kind`. For example, `heap` means
/// `inuse_space`. A word with an empty value is only stripped from the file name.
const KIND_WORDS: [(&str, &str); 24] = [
    ("cpu", "cpu"),
    ("wall", "wall"),
    ("off_cpu", "off_cpu"),
    ("off-cpu", "off_cpu"),
    ("offcpu", "off_cpu"),
    ("heap", "inuse_space"),
    ("memory", "inuse_space"),
    ("mem", "inuse_space"),
    ("inuse", "inuse_space"),
    ("alloc", "alloc_space"),
    ("allocs", "alloc_space"),
    ("mutex", "mutex_duration"),
    ("block", "block_duration"),
    ("goroutine", "goroutines"),
    ("goroutines", "goroutines"),
    ("profile", ""),
    ("pprof", ""),
    ("samples", ""),
    ("jeprof", ""),
    ("callgrind", ""),
    ("cachegrind", ""),
    ("out", ""),
    ("delta", ""),
    ("isolate", ""),
];

/// A file, with the labels and kind that its path implies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FolderFile {
    pub(super) path: PathBuf,
    pub(super) labels: Vec<(String, String)>,
    pub(super) kind: Option<String>,
}

/// Lists the files below a folder, with the labels and kind that their paths imply.
pub(super) fn files(root: &Path) -> anyhow::Result<Vec<FolderFile>> {
    let whole = std::fs::canonicalize(root).with_context(|| root.display().to_string())?;
    let own_name = repair_text(whole.file_name().unwrap_or_default().as_encoded_bytes()).into_owned();
    let describe = |path: PathBuf| {
        let (labels, kind) = parse_path(path.strip_prefix(root).unwrap_or(&path), &own_name);
        FolderFile { path, labels, kind }
    };
    Ok(list_files(root)?.into_iter().map(describe).collect())
}

/// Lists all files below a folder, sorted by path. Hidden entries are skipped, and symbolic links to folders are not followed.
pub(crate) fn list_files(root: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut todo = vec![root.to_owned()];
    while let Some(folder) = todo.pop() {
        for entry in std::fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
            let entry = entry.with_context(|| folder.display().to_string())?;
            if entry.file_name().to_string_lossy().starts_with('.') {
                continue;
            }
            let path = entry.path();
            if entry.file_type()?.is_dir() {
                todo.push(path);
            } else if path.is_file() {
                found.push(path);
            }
        }
        ensure!(
            found.len() <= FILES_MAX,
            "{} has more than {FILES_MAX} files: push its folders one by one",
            root.display()
        );
    }
    found.sort();
    Ok(found)
}

/// Derives a file's labels and its `--kind` from its path below the folder `root`. The service name is taken from a `service_name=…` part
/// of the path. Failing that, it is the name of a folder in the path, then the file name, and finally `root`.
fn parse_path(path: &Path, root: &str) -> (Vec<(String, String)>, Option<String>) {
    let parts: Vec<String> = path
        .components()
        .filter_map(|part| match part {
            Component::Normal(name) => Some(repair_text(name.as_encoded_bytes()).into_owned()),
            _ => None,
        })
        .collect();
    let Some((file, folders)) = parts.split_last() else { return (Vec::new(), None) };
    let mut labels: Vec<(String, String)> = Vec::new();
    let mut service = None;
    for part in folders {
        match labels_of(part) {
            Some(found) => labels.extend(found),
            None if !is_time(part) && kind_of_word(part).is_none() => service = Some(part.clone()),
            None => {}
        }
    }
    let mut stem = file.as_str();
    while let Some((rest, ending)) = stem.rsplit_once('.')
        && EXTENSIONS.contains(&ending.to_ascii_lowercase().as_str())
    {
        stem = rest;
    }
    let mut kind = None;
    match labels_of(stem) {
        Some(found) => labels.extend(found),
        None => {
            let name = strip_kind_and_time(trim_pprof_words(stem), &mut kind);
            service = service.or_else(|| (!name.is_empty()).then(|| name.to_owned()));
        }
    }
    let folder_kind = folders.iter().rev().find_map(|part| kind_of_word(part));
    let kind = kind.or(folder_kind).filter(|kind| is_short_profile_type_name(kind)).map(str::to_owned);
    if !labels.iter().any(|(name, _)| name == SERVICE_NAME) {
        let service = service.unwrap_or_else(|| root.to_owned());
        labels.insert(0, (SERVICE_NAME.to_owned(), service));
    }
    (labels, kind)
}

/// Parses a name of the form `a=b,c=d`.
fn labels_of(part: &str) -> Option<Vec<(String, String)>> {
    let pair = |text: &str| {
        text.split_once('=').filter(|(name, _)| !name.is_empty()).map(|(a, b)| (a.to_owned(), b.to_owned()))
    };
    part.split(',').map(pair).collect()
}

/// Extracts the program name from a file name of the form `pprof.PROGRAM.TYPES.001`, which `go tool pprof` uses for
/// saved profiles.
fn trim_pprof_words(stem: &str) -> &str {
    let Some(mut name) = stem.strip_prefix("pprof.") else { return stem };
    let is_type = |word: &str| {
        let types = ["samples", "cpu", "time", "contentions", "delay", "goroutine", "goroutineleak", "threadcreate"];
        types.contains(&word) || word.ends_with("_objects") || word.ends_with("_space")
    };
    while !name.is_empty()
        && let (rest, word) = name.rsplit_once('.').unwrap_or(("", name))
        && (is_type(word) || is_time(word))
    {
        name = rest;
    }
    name
}

/// Strips trailing words such as `-cpu` or `-2026-11-22` from a file name. If one of them says what the profile measures, the matching
/// value of `--kind` is stored in `kind`.
fn strip_kind_and_time<'a>(stem: &'a str, kind: &mut Option<&'static str>) -> &'a str {
    if stem.is_empty() {
        return stem;
    }
    let (rest, word) = split_last_word(stem);
    match kind_of_word(word) {
        Some(found) => *kind = kind.or(Some(found).filter(|found| !found.is_empty())),
        None if is_time(word) => {}
        // Also strip the end of a jemalloc dump's name, such as `i7` in `PID.7.i7`. Its first letter (`i`, `m`, `u` or `f`) says what
        // triggered the dump.
        None if word.strip_prefix(['i', 'm', 'u', 'f']).is_some_and(is_time)
            && rest.rsplit_once('.').is_some_and(|it| is_time(it.1)) => {}
        None => return stem,
    }
    strip_kind_and_time(rest, kind)
}

/// Splits a file name before its last word. A kind such as `off_cpu` is one word, or it would be read as `cpu`.
fn split_last_word(stem: &str) -> (&str, &str) {
    const SEPARATORS: [char; 4] = ['-', '_', '.', '@'];
    let Some((rest, last)) = stem.rsplit_once(SEPARATORS) else { return ("", stem) };
    let (start, previous) = rest.rsplit_once(SEPARATORS).unwrap_or(("", rest));
    let last_two = &stem[rest.len() - previous.len()..];
    if kind_of_word(last_two).is_some() { (start, last_two) } else { (rest, last) }
}

fn kind_of_word(word: &str) -> Option<&'static str> {
    KIND_WORDS.iter().find(|(name, _)| word.eq_ignore_ascii_case(name)).map(|(_, kind)| *kind)
}

/// Whether a word looks like a time or a counter: `20261122T150000Z`, `2026-11-22`, `7`. An empty word also counts.
fn is_time(word: &str) -> bool {
    word.chars().all(|char| char.is_ascii_digit() || "TZ:-".contains(char))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_say_labels_and_kinds() {
        for (path, labels, kind) in [
            ("shop/cpu.pb.gz", "service_name=shop", Some("cpu")),
            ("2026-11-22/shop/heap/7.pb.gz", "service_name=shop", Some("inuse_space")),
            ("shop-cpu.pb.gz", "service_name=shop", Some("cpu")),
            ("my-app.wall.20261122T150000Z.folded", "service_name=my-app", Some("wall")),
            ("service_name=shop,pod=a.pprof", "service_name=shop,pod=a", None),
            ("pod=a/cpu.pb", "service_name=profiles,pod=a", Some("cpu")),
            ("profile.pb.gz", "service_name=profiles", None),
            ("pprof.shop.samples.cpu.001.pb.gz", "service_name=shop", None),
            ("pprof.shop.alloc_objects.alloc_space.inuse_objects.inuse_space.002.pb.gz", "service_name=shop", None),
            ("pprof.shop.contentions.delay.001.pb.gz", "service_name=shop", None),
            ("pprof.goroutine.001.pb.gz", "service_name=profiles", None),
            ("cart.jfr", "service_name=cart", None),
        ] {
            let (found, found_kind) = parse_path(Path::new(path), "profiles");
            let found: Vec<String> = found.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!((found.join(","), found_kind.as_deref()), (labels.to_owned(), kind), "{path}");
        }
    }
}
