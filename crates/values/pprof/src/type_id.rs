//! The parts of a profile type's id, such as `process_cpu:cpu:nanoseconds:cpu:nanoseconds`.

use std::borrow::Cow;

/// Makes a string safe as one part of a profile type id, where colons separate the parts and a brace starts the selector of a query. For
/// example, perf's `cycles:u` becomes `cycles_u`.
pub fn sanitise_profile_type_part(text: &str) -> Cow<'_, str> {
    let is_other = |char: char| matches!(char, ':' | '{' | '}') || char.is_control();
    let text = text.trim();
    if text.contains(is_other) { text.replace(is_other, "_").into() } else { text.into() }
}
