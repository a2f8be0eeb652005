//! Suggests a correction for a mistyped word.

/// At most so many candidates are compared with the word. It is more than the number of configuration keys with their aliases.
const COMPARED_MAX: usize = 1000;
/// A comparison takes time in proportion to the product of both lengths. So of longer texts, only the parts that differ are compared, and
/// these may have so many characters.
const COMPARED_CHARS_MAX: usize = 64;

/// The candidate that is most similar to `word`. `None` if no candidate is close enough. The time grows no faster than the total length of
/// the candidates.
pub fn find_most_similar<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let mut candidates: Vec<_> = candidates.into_iter().collect();
    if candidates.len() > COMPARED_MAX {
        let counts = count_bytes(word);
        candidates.sort_by_cached_key(|candidate| count_differences(&counts, candidate));
        candidates.truncate(COMPARED_MAX);
    }
    let scored = candidates.into_iter().map(|candidate| (similarity(word, candidate), candidate));
    let best = scored.max_by(|left, right| left.0.total_cmp(&right.0))?;
    (best.0 > 0.75).then_some(best.1)
}

fn count_bytes(text: &str) -> [u32; 256] {
    let mut counts = [0; 256];
    for byte in text.bytes() {
        counts[usize::from(byte)] += 1;
    }
    counts
}

/// Counts the bytes that only one of two texts has, whatever their order.
fn count_differences(counts: &[u32; 256], text: &str) -> u32 {
    counts.iter().zip(count_bytes(text)).map(|(left, right)| left.abs_diff(right)).sum()
}

fn similarity(word: &str, candidate: &str) -> f64 {
    if word.len().max(candidate.len()) <= COMPARED_CHARS_MAX {
        similarity_of_keys(word, candidate)
    } else {
        similarity_of_long_texts(word, candidate)
    }
}

/// Scores two texts from 0 to 1, by the part between their common beginning and their common end.
fn similarity_of_long_texts(word: &str, candidate: &str) -> f64 {
    let bytes_if_equal = |(left, right): (char, char)| (left == right).then_some(left.len_utf8());
    let start: usize = word.chars().zip(candidate.chars()).map_while(bytes_if_equal).sum();
    let rests = [&word[start..], &candidate[start..]];
    let end: usize = rests[0].chars().rev().zip(rests[1].chars().rev()).map_while(bytes_if_equal).sum();
    let [left, right] = rests.map(|rest| &rest[..rest.len() - end]);
    if left.chars().nth(COMPARED_CHARS_MAX).is_some() || right.chars().nth(COMPARED_CHARS_MAX).is_some() {
        return 0.0;
    }
    1.0 - strsim::osa_distance(left, right) as f64 / word.len().max(candidate.len()) as f64
}

/// Scores how similar two dotted keys are, from 0 to 1. Similar last segments give a high score even if the prefixes differ, because users
/// get the prefix wrong more often than the name.
fn similarity_of_keys(word: &str, candidate: &str) -> f64 {
    let last = |text: &str| text.rsplit('.').next().map(str::to_owned).unwrap_or_default();
    let whole = strsim::jaro(word, candidate);
    let part = strsim::normalized_damerau_levenshtein(&last(word), &last(candidate));
    // Use the better of two scores: one for the whole key, and one that mostly weighs its last segment. Subtract 0.02 from the second, so
    // that a key with a small typo beats one that only shares the last segment.
    whole.max(0.3 * whole + 0.7 * part - 0.02)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_is_found_among_many_long_values() {
        let statement = |table: &str| format!("SELECT {} FROM {table} WHERE größe > 1", "id, name, ".repeat(40));
        let values: Vec<_> = (0..5000).map(|number| statement(&format!("orders_{number}"))).collect();
        let find = |word: &str| find_most_similar(word, values.iter().map(String::as_str));
        assert_eq!(find(&statement("ordres_4711")), Some(&*values[4711]));
        assert_eq!(find(&"x".repeat(100_000)), None);
    }
}
