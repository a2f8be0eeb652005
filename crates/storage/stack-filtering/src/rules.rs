//! Tests the rules of a stack filter against one function.

use flamelake_frame_kinds::package::FunctionSymbol;
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_frame_names::unnamed_frame::name_without_address;
use flamelake_query_model::stack_filter::{FramePattern, FrameTest, StackFilter, StackRuleAction};

/// Whether a pattern matches a function. `origin` says whether the function is the service's own code, library code or runtime code.
pub(crate) fn matches(pattern: &FramePattern, symbol: FunctionSymbol<'_>, origin: CodeOrigin) -> bool {
    match pattern.test() {
        // Users see a binary's addresses under one name, and choose them by it.
        FrameTest::Name(name) => symbol.name == name || name_without_address(symbol.name).as_ref() == Some(name),
        FrameTest::Package(package) => symbol.package() == *package,
        FrameTest::File(file) => {
            symbol.path().strip_suffix(file).is_some_and(|folder| folder.is_empty() || folder.ends_with('/'))
        }
        FrameTest::Origin(wanted) => origin == *wanted,
        FrameTest::Regex(regex) => [symbol.name, symbol.file, symbol.binary].iter().any(|text| regex.is_match(*text)),
    }
}

/// Like [`matches()`], for `prune_from` rules. As in pprof, a regular expression is matched only against the function name
/// without its argument list.
pub(crate) fn matches_ignoring_argument_list(
    pattern: &FramePattern,
    symbol: FunctionSymbol<'_>,
    origin: CodeOrigin,
) -> bool {
    let FrameTest::Regex(regex) = pattern.test() else { return matches(pattern, symbol, origin) };
    let name = symbol.name.strip_prefix('.').unwrap_or(symbol.name);
    let is_part_of_name = |at: usize| {
        name[at..].starts_with("(anonymous namespace)")
            || (name[..at].ends_with("operator") && name[at..].starts_with("()"))
    };
    let end = name.match_indices('(').map(|(at, _)| at).find(|at| !is_part_of_name(*at));
    regex.is_match(&name[..end.unwrap_or(name.len())])
}

/// Returns the origin that `as_own` and `as_library` rules give a function in place of `guess`, if any of them matches. The last
/// matching rule wins. The rules of the query come after those in the tenant's settings.
pub fn correct_code_origin(
    filter: &StackFilter,
    service: &str,
    symbol: FunctionSymbol<'_>,
    guess: CodeOrigin,
) -> Option<CodeOrigin> {
    let rules = filter.corrections.get(service).into_iter().flat_map(|stored| &stored.rules).chain(&filter.rules);
    rules.rev().find_map(|(action, frames)| match action {
        StackRuleAction::AsOwn if matches(frames, symbol, guess) => Some(CodeOrigin::Own),
        StackRuleAction::AsLibrary if matches(frames, symbol, guess) => Some(CodeOrigin::Library),
        _ => None,
    })
}
