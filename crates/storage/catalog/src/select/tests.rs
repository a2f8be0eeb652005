//! Tests of the selection, with blocks written in a short text notation.

use flamelake_block::meta::WriteAheadLogRange;
use flamelake_block::shard::Shard;
use flamelake_block::writer::PARTITIONS_MAX;
use proptest::prelude::*;

use super::*;

const LOG: &str = "one/01ARZ3NDEKTSV4RRFFQ69G5FAV";

fn id(number: u64) -> Ulid {
    Ulid::from_parts(number, 0)
}

/// Parses `number: from-to`, optionally followed by `of` and the numbers of the sources, joined by `+`.
fn block(text: &str) -> Arc<BlockMeta> {
    let number = |text: &str| text.trim().parse::<u64>().unwrap();
    let (own, rest) = text.split_once(':').unwrap();
    let (range, sources) = rest.split_once("of").unwrap_or((rest, ""));
    let (from, to) = range.split_once('-').unwrap();
    let sources: Vec<Ulid> = sources.split_terminator('+').map(|source| id(number(source))).collect();
    let meta = serde_json::json!({
        "version": 1, "ulid": id(number(own)), "tenant": "t", "min_time_ns": 0, "max_time_ns": 1, "bytes": 1,
        "level": u32::from(!sources.is_empty()), "sources": sources, "partitions": [], "files": [],
        "log_ranges": [WriteAheadLogRange::new(LOG, number(from), number(to))],
    });
    Arc::new(serde_json::from_value(meta).unwrap())
}

fn select(live: &[Arc<BlockMeta>], unlisted: &[Arc<BlockMeta>], erasures: &StoredDeletes) -> Vec<Arc<BlockMeta>> {
    let candidate =
        |is_live| move |meta: &Arc<BlockMeta>| Candidate { meta: Arc::clone(meta), is_live, is_eligible: true };
    let candidates = live.iter().map(candidate(true)).chain(unlisted.iter().map(candidate(false))).collect();
    let selection = Selection::new(candidates, erasures, false);
    let selected = selection.candidates.iter().enumerate().filter(|(at, _)| selection.is_selected(*at));
    selected.map(|(_, candidate)| Arc::clone(&candidate.meta)).collect()
}

#[track_caller]
fn check_after(erasures: &StoredDeletes, live: &[&str], unlisted: &[&str], expected: &[u64]) {
    let blocks = |texts: &[&str]| texts.iter().map(|text| block(text)).collect::<Vec<_>>();
    let selected = select(&blocks(live), &blocks(unlisted), erasures);
    let numbers: BTreeSet<u64> = selected.iter().map(|meta| meta.ulid.timestamp_ms()).collect();
    assert_eq!(numbers.into_iter().collect::<Vec<_>>(), expected);
}

#[track_caller]
fn check(live: &[&str], unlisted: &[&str], expected: &[u64]) {
    check_after(&StoredDeletes::default(), live, unlisted, expected);
}

#[test]
fn a_block_of_a_lost_commit_is_rescued_once() {
    check(&["1: 0-5"], &["2: 5-9"], &[1, 2]);
    check(&["1: 0-5", "3: 9-12"], &["2: 5-9"], &[1, 2, 3]);
    // Two consecutive commits were lost.
    check(&["1: 0-5"], &["2: 5-9", "3: 9-11"], &[1, 2, 3]);
    // A crash left an orphan whose rows are also in another block.
    check(&["1: 0-5", "3: 5-9"], &["2: 5-9"], &[1, 3]);
    check(&["1: 0-5"], &["2: 5-9", "3: 5-11"], &[1, 3]);
    // Block 2 must have been committed, or it would begin at the watermark. The rows in between are reported as lost.
    check(&["1: 0-5"], &["2: 7-9"], &[1, 2]);
}

#[test]
fn a_merged_block_takes_the_place_of_its_sources() {
    // The merged block is selected only if a source is missing. Otherwise its commit may still arrive.
    check(&["1: 0-5", "2: 5-9"], &["3: 0-9 of 1+2"], &[1, 2]);
    check(&["1: 0-5"], &["3: 0-9 of 1+2"], &[3]);
    check(&["3: 0-9 of 1+2"], &["1: 0-5", "2: 5-9"], &[3]);
    // The commit of a merge is lost, and a later merge has used its result as a source.
    check(&["1: 0-5", "2: 5-9", "5: 0-12 of 3+4"], &[], &[5]);
}

#[test]
fn without_a_base_all_is_rescued_that_is_no_copy() {
    check(&[], &["1: 0-5", "2: 5-9", "3: 0-9 of 1+2", "4: 9-11"], &[3, 4]);
    check(&[], &["5: 40-45", "6: 45-49"], &[5, 6]);
    // The later merge lost the race, and would leave out the rows of block 3.
    check(&[], &["1: 0-5", "4: 5-12 of 2+3", "5: 0-9 of 1+2"], &[1, 4]);
}

/// Returns the state of deletes in which the blocks with these numbers contain rows of a finished delete.
fn deleted_from(blocks: &[u64]) -> StoredDeletes {
    StoredDeletes {
        deleted: blocks.iter().map(|block| (id(*block), Ulid::nil())).collect(),
        ..StoredDeletes::default()
    }
}

#[test]
fn the_later_id_of_a_lost_race_counts_for_nothing() {
    let unlisted = ["2: 0-5 of 1", "3: 0-5 of 2", "4: 0-5 of 1"];
    check_after(&deleted_from(&[1, 2, 4]), &["3: 0-5 of 2"], &unlisted[2..], &[3]);
    check_after(&deleted_from(&[1, 2, 4]), &[], &unlisted, &[3]);
    check_after(
        &StoredDeletes { pending: [(id(2), 1), (id(4), 1)].into(), ..StoredDeletes::default() },
        &[],
        &unlisted,
        &[3],
    );
}

#[test]
fn nothing_is_selected_that_a_delete_has_replaced() {
    let replaced = deleted_from(&[1, 3]);
    let before = ["1: 0-5", "2: 5-9", "3: 0-9 of 1+2"];
    check_after(&replaced, &[], &[&before[..], &["4: 0-9 of 3"]].concat(), &[4]);
    // An older catalog was restored.
    check_after(&replaced, &before[..2], &["4: 0-9 of 3"], &[4]);
    let emptied = StoredDeletes { emptied: RowSet::from_block(&block(before[2])), ..replaced };
    check_after(&emptied, &[], &[&before[..], &["5: 9-11"]].concat(), &[5]);
}

#[test]
fn the_blocks_of_one_flush_are_no_rivals() {
    let part = |text: &str, services: std::ops::Range<usize>| {
        let partition = |service: usize| flamelake_block::meta::PartitionMeta {
            part: 0,
            service_name: format!("s{service}"),
            profile_types: Vec::new(),
            min_time_ns: 0,
            max_time_ns: 0,
            series: 1,
            profiles: 1,
            samples: 1,
            native_build_ids: Vec::new(),
            origins: Vec::new(),
            tables: Default::default(),
        };
        Arc::new(BlockMeta { partitions: services.map(partition).collect(), ..BlockMeta::clone(&block(text)) })
    };
    let first = 0..PARTITIONS_MAX;
    let rest = PARTITIONS_MAX..PARTITIONS_MAX + 9;
    let failed = [part("1: 0-5", first.clone()), part("2: 0-5", rest.clone())];
    let repeated = [part("3: 0-7", first), part("4: 0-7", rest)];
    assert!(select(&[], &[failed, repeated.clone()].concat(), &StoredDeletes::default()) == repeated);
}

proptest! {
    /// The live blocks partition the rows at random points. Random blocks from failed merges and flushes exist alongside them.
    #[test]
    fn no_row_counts_twice_and_a_live_set_is_kept(
        cuts in proptest::collection::btree_set(1..30_u64, 0..8),
        others in proptest::collection::vec((0..30_u64, 1..10_u64), 0..8),
    ) {
        let ends: Vec<u64> = [0].into_iter().chain(cuts).chain([30]).collect();
        let live: Vec<_> = ends.windows(2).map(|ends| block(&format!("{}: {}-{}", ends[1], ends[0], ends[1]))).collect();
        let other = |(at, (from, length)): (usize, &(u64, u64))| block(&format!("{}: {from}-{}", 100 + at, (from + length).min(30)));
        let others: Vec<_> = others.iter().enumerate().map(other).collect();
        prop_assert_eq!(&select(&live, &others, &StoredDeletes::default()), &live);
        let selected = select(&[], &[live, others].concat(), &StoredDeletes::default());
        let rows: Vec<u64> = selected.iter().flat_map(|meta| meta.log_ranges[0].from..meta.log_ranges[0].to).collect();
        prop_assert_eq!(rows.iter().collect::<BTreeSet<_>>().len(), rows.len());
    }
}

/// Builds a shard that resulted from a split. `text` uses the notation of [`block`].
fn shard(bits: u8, index: u32, text: &str) -> Arc<BlockMeta> {
    Arc::new(BlockMeta { shard: Shard::new(bits, index).unwrap(), is_split: true, ..BlockMeta::clone(&block(text)) })
}

#[test]
fn an_unfinished_split_gives_way() {
    let sources = [block("1: 0-5"), block("2: 5-9")];
    let halves = [shard(1, 0, "3: 0-9 of 1+2"), shard(1, 1, "4: 0-9 of 1+2")];
    let unfinished = [shard(2, 0, "5: 0-9 of 1+2")];
    let none = StoredDeletes::default();
    assert_eq!(select(&[], &[&sources[..], &unfinished].concat(), &none), sources);
    assert_eq!(select(&[], &[&sources[..], &halves, &unfinished].concat(), &none), halves);
}

#[test]
fn a_split_that_raced_with_a_delete_is_not_its_rewrite() {
    let replaced = deleted_from(&[1, 3]);
    // The delete was committed first, although the shards have later ids.
    let rewritten = [block("2: 0-5 of 1")];
    assert_eq!(select(&rewritten, &[shard(1, 0, "3: 0-5 of 1"), shard(1, 1, "4: 0-5 of 1")], &replaced), rewritten);
    // The split was committed first, and only one of its shards had matching rows. Block 4 remains from the delete's
    // first, failed attempt.
    let replaced = deleted_from(&[1, 2]);
    let again = Arc::new(BlockMeta { is_split: false, ..BlockMeta::clone(&shard(1, 0, "5: 0-5 of 2")) });
    let kept = [shard(1, 1, "3: 0-5 of 1"), again];
    let others = [block("1: 0-5"), shard(1, 0, "2: 0-5 of 1"), block("4: 0-5 of 1")];
    assert_eq!(select(&[], &[&kept[..], &others].concat(), &replaced), kept);
}

#[test]
fn an_emptied_shard_erases_its_sources_and_not_its_neighbour() {
    let gone = shard(1, 0, "2: 0-5 of 1");
    let neighbour = shard(1, 1, "3: 0-5 of 1");
    let erasures = StoredDeletes { emptied: RowSet::from_block(&gone), ..deleted_from(&[1, 2]) };
    assert_eq!(select(&[], &[block("1: 0-5"), gone, Arc::clone(&neighbour)], &erasures), [neighbour]);
}

proptest! {
    /// Blocks are merged and split. Some jobs stop after a few of their results, and the oldest removed blocks are destroyed.
    #[test]
    fn a_lost_catalog_of_shards_gets_each_row_back_once(
        jobs in proptest::collection::vec((any::<u8>(), any::<u8>(), 0..3_u8, proptest::option::weighted(0.4, 1..5_usize)), 0..10),
        destroyed in 0..12_usize,
    ) {
        let mut live: Vec<_> = (1..=5).map(|number| block(&format!("{number}: {}-{number}", number - 1))).collect();
        let mut removed = Vec::new();
        let mut orphans = Vec::new();
        let mut next = 100;
        for (first, others, more, stops_after) in jobs {
            let first = Arc::clone(&live[usize::from(first) % live.len()]);
            let same = live.iter().filter(|meta| meta.shard == first.shard).enumerate();
            let sources: Vec<_> = same.filter(|(at, meta)| others >> at & 1 == 1 || **meta == first).map(|(_, meta)| Arc::clone(meta)).collect();
            let ranges: Vec<WriteAheadLogRange> = sources.iter().flat_map(|meta| meta.log_ranges.to_vec()).collect();
            let results = first.shard.split(more).map(|shard| {
                next += 1;
                let sources = sources.iter().map(|meta| meta.ulid).collect();
                Arc::new(BlockMeta { ulid: id(next), level: 1, shard, log_ranges: ranges.clone().into(), sources, ..BlockMeta::default() })
            });
            match stops_after {
                Some(count) => orphans.extend(results.take(count)),
                None => {
                    live.extend(results);
                    live.retain(|meta| !sources.contains(meta));
                    removed.push(sources);
                }
            }
        }
        let others: Vec<_> = removed.into_iter().skip(destroyed).flatten().chain(orphans).collect();
        prop_assert_eq!(&select(&live, &others, &StoredDeletes::default()), &live);

        let selected = select(&[], &[live, others].concat(), &StoredDeletes::default());
        let rows = |meta: &Arc<BlockMeta>| meta.log_ranges.len() << (Shard::PREFIX_BITS_MAX - meta.shard.hash_prefix_length());
        prop_assert_eq!(selected.iter().map(rows).sum::<usize>(), 5 << Shard::PREFIX_BITS_MAX);
        prop_assert!(overlapping_block_pairs(&selected.iter().map(AsRef::as_ref).collect::<Vec<_>>()).is_empty());
    }
}
