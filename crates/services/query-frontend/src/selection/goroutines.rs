//! Decides which frame a goroutine is attributed to.
//!
//! Nearly every goroutine is parked, so its innermost frame is `runtime.gopark`. Users want to see which of their code
//! is waiting instead.

use std::sync::LazyLock;

use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_model::function_selector::FunctionRegex;

/// The functions that suspend a goroutine are skipped even in the runtime's own goroutines, because they do not show what a goroutine is
/// for.
static SKIPS: LazyLock<Vec<FunctionRegex>> = LazyLock::new(|| {
    [FrameKind::GoRuntime, FrameKind::GoParking]
        .into_iter()
        .map(FrameKind::pattern)
        .filter_map(with_any_place)
        .collect()
});

/// Builds a regular expression that matches `names`, optionally followed by a source location, as in frames that
/// represent a line.
fn with_any_place(names: &str) -> Option<FunctionRegex> {
    FunctionRegex::new(&format!(r"({names})([ \x00].*)?")).ok()
}

/// Returns the patterns of the frames to remove from the leaf end of stacks, for `SampleFilter::leaf_skips`. The list is empty unless the
/// profile type counts goroutines.
///
/// With these patterns, a stack ends at its innermost frame outside Go's runtime. A stack that is wholly in the runtime loses only the
/// frames that suspend the goroutine.
pub(super) fn runtime_frames_to_trim(profile_type: &str) -> Vec<FunctionRegex> {
    let is_goroutines = profile_type.split(':').nth(1).is_some_and(|sample_type| sample_type.starts_with("goroutine"));
    if is_goroutines { SKIPS.clone() } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_runtime_is_skipped_and_only_for_goroutines() {
        assert!(runtime_frames_to_trim("process_cpu:cpu:nanoseconds:cpu:nanoseconds").is_empty());
        let skips = runtime_frames_to_trim("goroutine:goroutines:count::");
        for (name, expected) in [
            ("runtime.gopark", [true, true]),
            ("runtime.chanrecv1", [true, true]),
            ("runtime.bgsweep", [true, false]),
            ("runtime/pprof.writeGoroutine", [true, false]),
            ("internal/runtime/syscall.Syscall6", [true, false]),
            ("internal/poll.runtime_pollWait", [true, false]),
            ("sync.runtime_SemacquireMutex", [true, false]),
            ("sync.(*Mutex).Lock", [false, false]),
            ("k8s.io/apimachinery/pkg/runtime.Decode", [false, false]),
            ("runtimeconfig.Watch", [false, false]),
        ] {
            assert_eq!([skips[0].is_match(name), skips[1].is_match(name)], expected, "{name}");
        }
    }
}
