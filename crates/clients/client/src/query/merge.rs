//! Merges pprof profiles of one type, for ranges that have to be queried in several pieces.

use anyhow::Context as _;
use bytes::Bytes;
use flamelake_api::google::v1::{Profile, ValueType};
use flamelake_pprof::{PprofBuilder, PprofMetadata, ProfileTimeMetadata};
use prost::Message as _;

/// Adds up the profiles of the pieces of a range. A single profile is returned unchanged.
pub(super) fn merge_pieces(mut pieces: Vec<Bytes>) -> anyhow::Result<Bytes> {
    const UNREADABLE: &str = "cannot read the server's profile";
    pieces.retain(|piece| !piece.is_empty());
    let mut sum = PprofBuilder::new();
    let mut first = Profile::default();
    for piece in pieces.iter().filter(|_| pieces.len() > 1) {
        if first.sample.is_empty() {
            first = Profile::decode(piece.clone()).context(UNREADABLE)?;
        }
        sum.merge_encoded(piece).context(UNREADABLE)?;
    }
    if sum.is_empty() {
        return Ok(pieces.into_iter().next().unwrap_or_default());
    }
    let text = |index: i64| first.string_table.get(index as usize).cloned().unwrap_or_default();
    let names = |of: Option<&ValueType>| of.map(|of| (text(of.r#type), text(of.unit))).unwrap_or_default();
    let sample_type = names(first.sample_type.first());
    let period_type = names(first.period_type.as_ref());
    let ProfileTimeMetadata { time_nanos, duration_nanos, period } = sum.merged_timing();
    Ok(sum.encode(Some(&PprofMetadata { sample_type, period_type, period, time_nanos, duration_nanos })).into())
}

#[cfg(test)]
mod tests {
    use flamelake_api::google::v1::{Function, Line, Location, Sample};

    use super::*;

    /// Builds a profile with one single-frame stack per function. Each profile numbers its IDs and strings independently.
    fn profile(functions: &[(&str, i64)], duration_nanos: i64) -> Profile {
        let mut string_table = vec![String::new(), "cpu".to_owned()];
        string_table.extend(functions.iter().map(|(name, _)| (*name).to_owned()));
        let ids = 1..=functions.len() as u64;
        let line = |id| vec![Line { function_id: id, ..Line::default() }];
        Profile {
            string_table,
            sample_type: vec![ValueType { r#type: 1, unit: 0 }],
            function: ids.clone().map(|id| Function { id, name: id as i64 + 1, ..Function::default() }).collect(),
            location: ids.clone().map(|id| Location { id, line: line(id), ..Location::default() }).collect(),
            sample: ids
                .zip(functions)
                .map(|(id, (_, value))| Sample { location_id: vec![id], value: vec![*value], label: Vec::new() })
                .collect(),
            duration_nanos,
            ..Profile::default()
        }
    }

    fn merge_profiles(profiles: Vec<Profile>) -> Profile {
        let pieces = profiles.into_iter().map(|profile| profile.encode_to_vec().into()).collect();
        Profile::decode(merge_pieces(pieces).unwrap()).unwrap()
    }

    #[test]
    fn equal_stacks_add_up() {
        let all = merge_profiles(vec![profile(&[("a", 1), ("b", 2)], 10), profile(&[("b", 4), ("c", 8)], 5)]);
        let name = |sample: &Sample| {
            let location = &all.location[sample.location_id[0] as usize - 1];
            let function = &all.function[location.line[0].function_id as usize - 1];
            all.string_table[function.name as usize].clone()
        };
        let found: Vec<(String, i64)> = all.sample.iter().map(|sample| (name(sample), sample.value[0])).collect();
        assert_eq!(found, [("a".to_owned(), 1), ("b".to_owned(), 6), ("c".to_owned(), 8)]);
        assert_eq!((all.duration_nanos, all.sample_type.len()), (15, 1));
        assert_eq!(
            merge_profiles(vec![profile(&[("a", 1)], 10)]),
            profile(&[("a", 1)], 10),
            "one profile stays what it is"
        );
        assert_eq!(merge_profiles(Vec::new()), Profile::default());
        assert_eq!(merge_profiles(vec![Profile::default(), profile(&[], 0), profile(&[("a", 1)], 10)]).sample.len(), 1);
    }
}
