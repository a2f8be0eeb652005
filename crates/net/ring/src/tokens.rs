//! Chooses tokens deterministically instead of at random: a joining member takes its fair share from the shares of the others.
//!
//! A token owns the keys from the previous token (exclusive) to itself (inclusive). Each new token is placed in the largest range of the
//! member with the largest share, and takes the front of that range. In the end, the new member owns 1/n of the keys, and no other member
//! has gained any. The reasons are in `docs/decisions.md#5-our-own-token-circle-with-chosen-tokens`.

use std::collections::BinaryHeap;

use crate::member::{Member, TOKENS_MAX};

/// The number of keys on the ring.
pub(crate) const RING_SIZE: u64 = 1 << 32;

/// Returns the sorted tokens for the member `joining`: its previous tokens `kept`, trimmed or extended to `count`. `others` are the
/// remaining members, in any order.
///
/// Returns fewer than `count` tokens only if the ring is full.
pub fn choose_tokens(joining: &str, kept: &[u32], count: usize, others: &[&Member]) -> Vec<u32> {
    let count = count.clamp(1, TOKENS_MAX);
    let mut kept = trim(kept, count);
    let seed = xxhash_rust::xxh3::xxh3_64(joining.as_bytes());
    let mut all: Vec<(u32, usize)> = Vec::new();
    for (owner, member) in others.iter().enumerate() {
        all.extend(member.tokens.iter().map(|token| (*token, owner)));
    }
    if all.is_empty() {
        return if kept.len() == count { kept } else { spread_evenly(count, seed) };
    }
    let mine = others.len();
    all.extend(kept.iter().map(|token| (*token, mine)));
    all.sort_unstable();
    all.dedup_by_key(|(token, _)| *token);
    let owners = others.iter().filter(|member| !member.tokens.is_empty()).count() as u64;
    let mut shares = Shares::of(&all, mine + 1, seed);
    // The keys that the member lacks for an equal share. Each remaining token takes an equal part of them.
    let mut wanted = (RING_SIZE / (owners + 1)).saturating_sub(shares.by_owner[mine]);
    while kept.len() < count {
        let left = (count - kept.len()) as u64;
        let Some((token, took)) = shares.cut(wanted.div_ceil(left).max(1), mine) else { break };
        wanted = wanted.saturating_sub(took);
        kept.push(token);
    }
    kept.sort_unstable();
    kept
}

/// Reduces `kept` to at most `count` tokens, dropping them evenly across the ring.
fn trim(kept: &[u32], count: usize) -> Vec<u32> {
    if kept.len() <= count {
        return kept.to_vec();
    }
    (0..count).map(|index| kept[index * kept.len() / count]).collect()
}

/// The tokens of the first member: equal ranges from a start that depends on `seed`.
fn spread_evenly(count: usize, seed: u64) -> Vec<u32> {
    let start = (seed >> 32) as u32;
    let mut tokens: Vec<u32> =
        (0..count as u64).map(|index| start.wrapping_add((index * RING_SIZE / count as u64) as u32)).collect();
    tokens.sort_unstable();
    tokens
}

/// A range, ordered by length so that the largest is on top of a heap. Ties are broken differently for each joining member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    len: u64,
    tie: u64,
    end: u32,
}

/// The share and ranges of each owner, with heaps to find the largest.
struct Shares {
    seed: u64,
    by_owner: Vec<u64>,
    ranges: Vec<BinaryHeap<Range>>,
    /// Share, tie-breaker and owner. Stale entries are skipped when they are popped.
    largest: BinaryHeap<(u64, u64, usize)>,
}

impl Shares {
    /// Computes the share of each owner. `all` holds pairs of token and owner, and must be sorted and free of duplicate tokens.
    fn of(all: &[(u32, usize)], owners: usize, seed: u64) -> Self {
        let mut shares = Self {
            seed,
            by_owner: vec![0; owners],
            ranges: vec![BinaryHeap::new(); owners],
            largest: BinaryHeap::new(),
        };
        let mut before = all.last().map_or(0, |(token, _)| *token);
        for (token, owner) in all {
            let len = range_len(before, *token);
            shares.by_owner[*owner] += len;
            let range = shares.range(len, *token);
            shares.ranges[*owner].push(range);
            before = *token;
        }
        for owner in 0..owners {
            shares.push_owner(owner);
        }
        shares
    }

    fn range(&self, len: u64, end: u32) -> Range {
        Range { len, tie: mix(self.seed ^ u64::from(end)), end }
    }

    fn push_owner(&mut self, owner: usize) {
        self.largest.push((self.by_owner[owner], mix(self.seed ^ owner as u64), owner));
    }

    /// Places a token for `mine` that takes up to `want` keys from the owner with the largest share. Returns the token and the number of
    /// keys taken, or `None` if no range has two or more keys.
    fn cut(&mut self, want: u64, mine: usize) -> Option<(u32, u64)> {
        loop {
            let (share, _, owner) = self.largest.pop()?;
            if owner == mine || share != self.by_owner[owner] {
                continue;
            }
            let Some(range) = self.ranges[owner].pop().filter(|range| range.len > 1) else { continue };
            let took = want.min(range.len - 1);
            let rest = range.len - took;
            self.by_owner[owner] -= took;
            let left = self.range(rest, range.end);
            self.ranges[owner].push(left);
            self.push_owner(owner);
            // The new token takes the front of the range, so the remainder keeps its old token.
            return Some((range.end.wrapping_sub(rest as u32), took));
        }
    }
}

/// The number of keys after `before`, up to and including `token`. If the two are equal, this is the whole ring.
pub(crate) fn range_len(before: u32, token: u32) -> u64 {
    match token.wrapping_sub(before) {
        0 => RING_SIZE,
        len => u64::from(len),
    }
}

/// Scrambles consecutive numbers, using the finaliser of SplitMix64.
fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[cfg(test)]
mod tests;
