//! Suggests a correction for a mistyped word.

/// The candidate that is most similar to `word`. `None` if no candidate is close enough.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let scored = candidates.into_iter().map(|candidate| (similarity(word, candidate), candidate));
    let best = scored.max_by(|left, right| left.0.total_cmp(&right.0))?;
    (best.0 > 0.75).then_some(best.1)
}

/// Scores the whole keys or their last segments, whichever is higher. Users get the group prefix wrong more often than the name.
fn similarity(word: &str, candidate: &str) -> f64 {
    let last = |text: &str| text.rsplit('.').next().map(str::to_owned).unwrap_or_default();
    let whole = strsim::jaro(word, candidate);
    let part = strsim::normalized_damerau_levenshtein(&last(word), &last(candidate));
    // The penalty keeps an exact last segment in another group from beating a near miss in the right group.
    whole.max(0.3 * whole + 0.7 * part - 0.02)
}
