//! Gives a function the same name in every build and process.

use std::borrow::Cow;
use std::sync::LazyLock;

use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_frame_names::frame_name::FrameName;
use regex_automata::meta::Regex;

/// Substrings that mark the generated part of a function name, as in Java's `$$Lambda`. The text after such a marker differs between
/// processes or builds.
static UNSTABLE_AFTER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$\$Lambda|GeneratedMethodAccessor|\$Proxy|LambdaForm\$|\+0x|\.llvm\.").expect("the pattern is valid")
});
/// Node.js names an anonymous function after its line and column, as in `(anonymous:L#34:C#20)`.
pub(crate) const POSITION_MARK: &str = ":L#";
/// The length of the hash that ends a Rust symbol, with its `::h`.
const RUST_HASH_BYTES: usize = 19;

/// Profilers write the id of a process or thread after one of these words.
const TASK_WORDS: [&str; 5] = ["process", "thread", "pid", "tid", "worker"];
/// The characters that can separate one of [`TASK_WORDS`] from the id. Function names such as `thread2` or `process_1`
/// contain none of them.
const ID_SEPARATORS: [char; 5] = [' ', '=', '(', '-', '#'];

/// Removes the parts of a function name that can differ between builds or runs of the same code.
pub(crate) fn stable_name(name: &str) -> Cow<'_, str> {
    let mut name = remove_build_details(name);
    while let Some(shorter) = remove_task_ids(&name) {
        name = shorter.into();
    }
    name
}

/// Whether `name` is that of an anonymous function of Node.js.
pub(crate) fn has_position(name: &str) -> bool {
    // The search for one character is many times faster, and rules out most names.
    name.contains('#') && name.contains(POSITION_MARK)
}

/// Removes hashes, addresses and source locations from a name, including those that the decoders of earlier Flamelake
/// releases left in it.
fn remove_build_details(name: &str) -> Cow<'_, str> {
    if has_position(name)
        && let Some((start, _)) = name.split_once(POSITION_MARK)
    {
        return format!("{start} functions)").into();
    }
    if let Some(mark) = UNSTABLE_AFTER.find(name) {
        return name[..mark.end()].trim_end_matches("+0x").into();
    }
    let is_hash = |end: &str| end.strip_prefix("::h").is_some_and(|hash| hash.bytes().all(|it| it.is_ascii_hexdigit()));
    let parts = name.len().checked_sub(RUST_HASH_BYTES).and_then(|at| name.split_at_checked(at));
    let name = parts.filter(|(_, end)| is_hash(end)).map_or(name, |(start, _)| start);
    let name = name.rsplit_once('\'').filter(|(_, depth)| depth.parse::<u16>().is_ok()).map_or(name, |(name, _)| name);
    let name = FrameName::parse(name).function;
    let name = if name.contains("[...]") { name.replace("[...]", "").into() } else { name };
    if !name.contains(':') {
        return name;
    }
    let mut parts = name.split(':');
    let mut stable = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|char: char| char.is_ascii_digit() || char == '-');
        let is_line = rest.len() < part.len() && (rest.is_empty() || rest.starts_with([' ', ')', '}']));
        stable.extend(if is_line { ["", rest] } else { [":", part] });
    }
    stable.into()
}

/// Removes process and thread ids from a frame name, or returns `None` if it has none. Some profilers begin each stack
/// with a frame for the process or thread, whose id differs in each run.
fn remove_task_ids(name: &str) -> Option<String> {
    let is_id = |text: &str| text.len() >= 2 && text.chars().all(|char| char.is_ascii_digit() || char == '/');
    // The Python profiler Austin writes processes and threads as `P4100` and `T4101`.
    if name.strip_prefix(['P', 'T']).is_some_and(|id| id.len() > 2 && is_id(id)) {
        return Some(name[..1].to_owned());
    }
    if !name.contains(ID_SEPARATORS) {
        return None;
    }
    // dotnet-trace writes `Process64 Shop.Api (4100) Args: --verbose`.
    if let Some((word @ ("Process32" | "Process64"), _)) = name.split_once(' ') {
        return Some(word.to_owned());
    }
    // The scripts for perf write `java-4100` and `java-4100/4101`.
    if let Some((command, _)) = name.rsplit_once('-').filter(|(_, id)| is_id(id) && !name.contains(':')) {
        return Some(command.to_owned());
    }
    let mut kept = String::new();
    // Most names contain no process or thread id. To avoid an allocation for them, start copying to `kept` only when an id is found.
    let mut copied_end = 0;
    let mut rest = name;
    while let Some(start) = rest.bytes().position(|byte| byte.is_ascii_digit()) {
        let (text, number) = rest.split_at(start);
        // A process or thread id can be hexadecimal, as in `0x7f3a`.
        let end = number.find(|char: char| !char.is_ascii_hexdigit() && char != 'x').unwrap_or(number.len());
        let word = text.trim_end_matches(ID_SEPARATORS);
        rest = &number[end..];
        if word.len() < text.len() && ends_with_task_word(word) {
            kept.push_str(&name[copied_end..name.len() - number.len()]);
            copied_end = name.len() - rest.len();
        }
    }
    (copied_end > 0).then(|| kept + &name[copied_end..])
}

fn ends_with_task_word(text: &str) -> bool {
    let end = |word: &str| text.as_bytes().get(text.len().checked_sub(word.len())?..);
    TASK_WORDS.iter().any(|word| end(word).is_some_and(|end| end.eq_ignore_ascii_case(word.as_bytes())))
}

/// Whether a stack frame stands for a process or a thread, and not for a function. Such a frame can have the name of a script, and so look
/// like code.
pub fn is_task_frame(name: &str) -> bool {
    ["process ", "thread "]
        .iter()
        .any(|word| name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word)))
}

/// Whether a name stands for all functions without a name. Node.js gives it to those of its own module loader too, so it locates nothing.
pub fn is_nameless(name: &str) -> bool {
    name == "(anonymous)"
}

/// Whether a frame belongs to the profiler itself, or represents idle time.
pub fn is_overhead(name: &str) -> bool {
    FrameKind::Idle.includes(name) || FrameKind::Profiler.includes(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_within_a_hook_of_the_profiler_is_the_cost_of_the_service() {
        assert!(!is_overhead("libasyncProfiler-linux-x64.so.LockTracer::UnsafeParkHook"));
        assert!(is_overhead("io/pyroscope/javaagent/impl/PyroscopeExporter.export"));
    }

    #[test]
    fn names_lose_their_numbers() {
        for (name, stable) in [
            ("shop/Cart$$Lambda$12/0x0000000800c0.apply", "shop/Cart$$Lambda"),
            ("shop::cart::total::h0123456789abcdef", "shop::cart::total"),
            ("größer.äöüäöüäöüäöü", "größer.äöüäöüäöüäöü"),
            ("./index.js:search2:44", "./index.js:search2"),
            ("run (app/main.py:7)", "run"),
            ("./app.js:(anonymous:L#34:C#20):34", "./app.js:(anonymous functions)"),
            ("./app.js:(anonymous functions)", "./app.js:(anonymous functions)"),
            ("fib'2", "fib"),
            ("main.wait[...]", "main.wait"),
            ("fill<00000000000011e0>", "fill"),
            ("{closure:/app/a.php:12-14}", "{closure:/app/a.php}"),
            ("main.rs:90 - shop::main", "main.rs - shop::main"),
            ("price+0x2a", "price"),
            ("process 4100:\"python3 pool.py\"", "process :\"python3 pool.py\""),
            ("thread (0x7F3A2C): MainThread", "thread (): MainThread"),
            ("[pool-1-thread-3 tid=812]", "[pool-1-thread- tid=]"),
            ("java-4100/4101", "java"),
            ("P4100", "P"),
            ("Process64 Shop.Api (4100) Args: ", "Process64"),
            ("T0:4101", "T0"),
            ("main.(*pool).thread2", "main.(*pool).thread2"),
            ("process_1 (app/main.py:7)", "process_1"),
        ] {
            assert_eq!(stable_name(name), stable);
        }
    }
}
