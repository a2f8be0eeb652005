//! Splits a service's rows into slices that fit into memory. A slice is a run of adjacent series, or a time range of one series that is too
//! large.

use std::collections::HashSet;

use flamelake_block::meta::RowTimeBounds;
use flamelake_block::reader::BlockReader;
use flamelake_model::rows::ProfileRow;
use flamelake_model::{ProfileId, TimestampNs};

use super::{Input, MergedSeries};
use crate::error::MergeError;

/// Maximum number of time ranges into which one oversized series is divided. Each range becomes a partition of the block, and partition
/// numbers have 16 bits.
const PIECES_MAX: u64 = 1024;

/// The bytes of memory that the block writer holds per profile until it has written all rows of a service. `KEPT_SAMPLE_BYTES` is the same
/// per sample.
const KEPT_PROFILE_BYTES: u64 = 128;
const KEPT_SAMPLE_BYTES: u64 = 8;

/// A part of a service's rows that is small enough to be held in memory at once.
#[derive(Debug)]
pub(super) struct Slice {
    pub(super) series: Vec<MergedSeries>,
    pub(super) period: RowTimeBounds,
    /// The profiles to drop because an earlier source block has them too, as pairs of source block index and profile id. It is filled only
    /// if one series is divided by time, because the first copy may then be in another slice.
    pub(super) repeated: HashSet<(usize, ProfileId)>,
}

/// One profile of a series that must be split by time.
struct ProfileEntry {
    source: usize,
    time_ns: i64,
    id: ProfileId,
    bytes: u64,
}

/// Divides a service's series into parts (slices) of at most about `bytes_max` bytes. Profiles with the same timestamp stay together, so a
/// slice can exceed that size.
pub(super) async fn slices(
    readers: &[BlockReader],
    inputs: &[Input],
    series: Vec<MergedSeries>,
    bytes_max: u64,
) -> Result<Vec<Slice>, MergeError> {
    let mut out = Vec::new();
    for neighbours in neighbours(series, bytes_max) {
        match <[MergedSeries; 1]>::try_from(neighbours) {
            Ok([large]) if large.bytes > bytes_max => {
                out.extend(split_by_time(readers, inputs, large, bytes_max).await?)
            }
            Ok([one]) => out.push(whole_series(vec![one])),
            Err(several) => out.push(whole_series(several)),
        }
    }
    Ok(out)
}

/// Groups slices, so that each group can be written as one partition of the block. Fewer partitions are better, because each one repeats
/// the symbol table and has its own precomputed sums.
pub(super) fn join_slices(slices: Vec<Slice>, kept_bytes_max: u64) -> Vec<Vec<Slice>> {
    let mut partitions = Vec::<Vec<Slice>>::new();
    let mut room = None::<u64>;
    for slice in slices {
        let kept = |one: &MergedSeries| one.profiles * KEPT_PROFILE_BYTES + one.samples * KEPT_SAMPLE_BYTES;
        // `None` for a slice that is a time range of one series. Such a slice needs its own partition in the block, because a partition can
        // contain each series only once.
        let bytes = slice.period.is_unbounded().then(|| slice.series.iter().map(kept).sum::<u64>());
        let take_from = |room: u64| room.checked_sub(bytes?);
        room = room.and_then(take_from);
        match partitions.last_mut().filter(|_| room.is_some()) {
            Some(last) => last.push(slice),
            None => {
                room = take_from(kept_bytes_max);
                partitions.push(vec![slice]);
            }
        }
    }
    partitions
}

fn whole_series(series: Vec<MergedSeries>) -> Slice {
    Slice { series, period: RowTimeBounds::UNBOUNDED, repeated: HashSet::new() }
}

/// Groups adjacent series for as long as their rows fit into `bytes_max`. Each group has at least one series.
fn neighbours(series: Vec<MergedSeries>, bytes_max: u64) -> Vec<Vec<MergedSeries>> {
    let mut out: Vec<Vec<MergedSeries>> = Vec::new();
    let mut bytes = 0_u64;
    for one in series {
        bytes = bytes.saturating_add(one.bytes);
        if out.is_empty() || bytes > bytes_max {
            out.push(Vec::new());
            bytes = one.bytes;
        }
        out.last_mut().expect("a group was pushed above if the list was empty").push(one);
    }
    out
}

async fn split_by_time(
    readers: &[BlockReader],
    inputs: &[Input],
    series: MergedSeries,
    bytes_max: u64,
) -> Result<Vec<Slice>, MergeError> {
    let mut entries = Vec::new();
    for (input, number) in &series.from {
        let input = &inputs[*input];
        let Input { source, part, .. } = *input;
        let reader = &readers[source];
        let mut note = |_: u32, rows: &[ProfileRow]| {
            let kept = rows.iter().filter(|row| !series.filter.drops(row));
            entries.extend(kept.map(|row| ProfileEntry {
                source,
                time_ns: row.time_ns,
                id: row.id,
                bytes: input.row_bytes(row),
            }));
        };
        let read =
            reader.read_profile_rows(part, &[*number], TimestampNs(i64::MIN), TimestampNs(i64::MAX), &mut note).await;
        read.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })?;
    }
    let repeated = repeated(&entries);
    let starts = starts(&mut entries, bytes_max.max(series.bytes.div_ceil(PIECES_MAX)));
    let piece = |period| Slice { series: vec![series.clone()], period, repeated: repeated.clone() };
    Ok(RowTimeBounds::split_timeline_at(&starts[1..]).into_iter().map(piece).collect())
}

/// Finds the profiles that an earlier source block also has. The entries must be grouped by source block. Duplicates within one block are
/// kept, because they were pushed twice.
fn repeated(entries: &[ProfileEntry]) -> HashSet<(usize, ProfileId)> {
    let mut ids = HashSet::new();
    let mut out = HashSet::new();
    for source in entries.chunk_by(|a, b| a.source == b.source) {
        let both = source.iter().filter(|row| ids.contains(&row.id));
        out.extend(both.map(|row| (row.source, row.id)));
        ids.extend(source.iter().map(|row| row.id));
    }
    out
}

/// Divides a series that is too large for memory into time ranges of about `bytes_max` bytes. Returns the start time of each range. The
/// first is `i64::MIN`.
fn starts(entries: &mut [ProfileEntry], bytes_max: u64) -> Vec<i64> {
    entries.sort_unstable_by_key(|row| row.time_ns);
    let mut starts = vec![i64::MIN];
    let mut bytes = 0;
    for instant in entries.chunk_by(|a, b| a.time_ns == b.time_ns) {
        let more: u64 = instant.iter().map(|row| row.bytes).sum();
        if bytes > 0 && bytes + more > bytes_max {
            starts.push(instant[0].time_ns);
            bytes = 0;
        }
        bytes += more;
    }
    starts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_fit_together() {
        let series = |bytes| MergedSeries { bytes, ..MergedSeries::default() };
        let groups = neighbours([4, 5, 2, 30, 1].map(series).into_iter().collect(), 10);
        let sizes: Vec<Vec<u64>> = groups.iter().map(|slice| slice.iter().map(|one| one.bytes).collect()).collect();
        assert_eq!(sizes, [vec![4, 5], vec![2], vec![30], vec![1]]);
    }

    #[test]
    fn slices_of_whole_series_are_joined_while_the_writer_has_room() {
        let whole = |samples| whole_series(vec![MergedSeries { samples, ..MergedSeries::default() }]);
        let piece = || Slice { period: RowTimeBounds { first_ns: 5, ..RowTimeBounds::UNBOUNDED }, ..whole(1) };
        let slices = vec![whole(4), whole(6), whole(1), piece(), piece(), whole(1), whole(11), whole(0)];
        let counts: Vec<_> = join_slices(slices, 10 * KEPT_SAMPLE_BYTES).iter().map(Vec::len).collect();
        assert_eq!(counts, [2, 1, 1, 1, 1, 1, 1]);
    }

    fn rows(rows: &[(usize, i64, u8)]) -> Vec<ProfileEntry> {
        let row = |(source, time_ns, id): &(usize, i64, u8)| ProfileEntry {
            source: *source,
            time_ns: *time_ns,
            id: ProfileId([*id; 16]),
            bytes: 10,
        };
        rows.iter().map(row).collect()
    }

    #[test]
    fn pieces_begin_between_instants() {
        let mut entries = rows(&[(0, 5, 1), (0, 1, 2), (1, 5, 3), (1, 5, 4), (1, 2, 5), (1, 9, 6)]);
        assert_eq!(starts(&mut entries, 20), [i64::MIN, 5, 9], "three profiles of one instant stay together");
        assert_eq!(starts(&mut entries, 10), [i64::MIN, 2, 5, 9]);
        assert_eq!(starts(&mut entries, 1000), [i64::MIN]);
        assert_eq!(starts(&mut [], 10), [i64::MIN]);
    }

    #[test]
    fn what_an_earlier_source_holds_is_repeated_whenever_it_is_said_to_be() {
        let entries = rows(&[(0, 1, 1), (0, 1, 1), (2, 7, 1), (2, 7, 2), (3, 8, 2), (3, 8, 3)]);
        let of = |source, id| (source, ProfileId([id; 16]));
        assert_eq!(repeated(&entries), HashSet::from([of(2, 1), of(3, 2)]));
    }
}
