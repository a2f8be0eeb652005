//! Suggests a correction for a mistyped word.

/// The candidate that is most similar to `word`. `None` if no candidate is close enough.
pub fn find_most_similar<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let scored = candidates.into_iter().map(|candidate| (similarity(word, candidate), candidate));
    let best = scored.max_by(|left, right| left.0.total_cmp(&right.0))?;
    (best.0 > 0.75).then_some(best.1)
}

/// Scores how similar two dotted keys are, from 0 to 1. Similar last segments give a high score even if the prefixes differ, because users
/// get the prefix wrong more often than the name.
fn similarity(word: &str, candidate: &str) -> f64 {
    let last = |text: &str| text.rsplit('.').next().map(str::to_owned).unwrap_or_default();
    let whole = strsim::jaro(word, candidate);
    let part = strsim::normalized_damerau_levenshtein(&last(word), &last(candidate));
    // Use the better of two scores: one for the whole key, and one that mostly weighs its last segment. Subtract 0.02 from the second, so
    // that a key with a small typo beats one that only shares the last segment.
    whole.max(0.3 * whole + 0.7 * part - 0.02)
}
