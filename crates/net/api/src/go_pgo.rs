//! Checks whether the Go compiler accepts a profile for profile-guided optimisation. The server and the command line share this check.

use crate::google::v1::Profile;

/// Returns why `go build -pgo` would reject a non-empty profile, or `None` if it would accept it.
pub fn go_pgo_rejection_reason(profile: &Profile) -> Option<&'static str> {
    let text = |at: i64| {
        usize::try_from(at).ok().and_then(|at| profile.string_table.get(at)).map(String::as_str).unwrap_or_default()
    };
    let mut types = profile.sample_type.iter().map(|own| (text(own.r#type), text(own.unit)));
    if !types.any(|own| matches!(own, ("samples", "count") | ("cpu", "nanoseconds"))) {
        return Some(
            "go build -pgo takes CPU profiles only: choose a profile type with the sample type cpu:nanoseconds or samples:count",
        );
    }
    if profile.function.iter().all(|function| function.start_line == 0) {
        return Some(
            "the profiles do not say at which lines functions start, and go build -pgo refuses such a file: profile a program built with \
             Go 1.20 or later by runtime/pprof or net/http/pprof; eBPF profilers leave these lines out",
        );
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::google::v1::{Function, ValueType};

    #[test]
    fn what_go_refuses_is_told() {
        let profile = |kind: &str, unit: &str, start_line: i64| Profile {
            string_table: vec![String::new(), kind.to_owned(), unit.to_owned()],
            sample_type: vec![ValueType { r#type: 1, unit: 2 }],
            function: vec![Function::default(), Function { start_line, ..Function::default() }],
            ..Profile::default()
        };
        for (kind, unit, start_line, word) in [
            ("cpu", "nanoseconds", 7, None),
            ("samples", "count", 7, None),
            ("cpu", "nanoseconds", 0, Some("lines")),
            ("alloc_space", "bytes", 7, Some("CPU")),
            ("samples", "nanoseconds", 7, Some("CPU")),
        ] {
            let why = go_pgo_rejection_reason(&profile(kind, unit, start_line));
            assert_eq!(why.is_some(), word.is_some(), "{kind}");
            assert!(word.is_none_or(|word| why.is_some_and(|why| why.contains(word))), "{why:?}");
        }
    }
}
