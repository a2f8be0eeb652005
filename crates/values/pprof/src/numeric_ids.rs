//! Turns span ids that a profiler sent as numbers into text. All other numeric labels are dropped later.

use flamelake_model::sample_ids::CorrelationIdLabel;
use hashbrown::HashMap;

use crate::scan::ScannedProfile;
use crate::texts::{StringBuffers, add_text};

/// Converts numeric span, trace and profile ids in sample labels to strings.
pub(crate) fn write_as_text(profile: &mut ScannedProfile, message: &[u8], rewritten: &mut Vec<u8>) {
    let mut known: HashMap<(u32, u64), u32, foldhash::fast::RandomState> = HashMap::default();
    for &(at, number) in &profile.label_numbers {
        let label = &mut profile.labels[at];
        let Some(kind) = CorrelationIdLabel::from_name(
            StringBuffers { message, rewritten }.get(profile.strings[label.key as usize]),
        ) else {
            continue;
        };
        label.str = *known.entry((label.key, number)).or_insert_with(|| {
            let text = match kind {
                CorrelationIdLabel::DatadogSpan | CorrelationIdLabel::DatadogRoot => number.to_string(),
                CorrelationIdLabel::Span | CorrelationIdLabel::Profile => format!("{number:016x}"),
                CorrelationIdLabel::Trace => format!("{number:032x}"),
            };
            add_text(&mut profile.strings, message, rewritten, &text).unwrap_or(0)
        });
    }
}
