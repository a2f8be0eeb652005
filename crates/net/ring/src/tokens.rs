//! Chooses the tokens (positions on the hash ring) of a joining member, deterministically instead of at random. The member takes an equal
//! share of the ring from the other members.
//!
//! A token owns the keys from the previous token (exclusive) to itself (inclusive). Each new token is placed in the largest range of the
//! member with the largest share, and takes the front of that range. In the end, the new member owns 1/n of the keys, and no other member
//! has gained any. The reasons are in `docs/decisions.md#5-our-own-token-circle-with-chosen-tokens`.

use std::collections::BinaryHeap;

use crate::member::{ClusterMemberRecord, RING_TOKENS_PER_MEMBER_MAX};

/// The number of positions on the hash ring.
pub(crate) const RING_SIZE: u64 = 1 << 32;

/// Chooses `token_count` positions on the hash ring (tokens) for a joining member, and returns them sorted. It starts from the member's
/// `previous_tokens`, and removes or adds tokens as needed. `other_members` may be in any order.
///
/// Returns fewer tokens only if the ring is full.
pub fn choose_ring_tokens(
    joining_member_id: &str,
    previous_tokens: &[u32],
    token_count: usize,
    other_members: &[&ClusterMemberRecord],
) -> Vec<u32> {
    let token_count = token_count.clamp(1, RING_TOKENS_PER_MEMBER_MAX);
    let mut kept = trim(previous_tokens, token_count);
    let seed = xxhash_rust::xxh3::xxh3_64(joining_member_id.as_bytes());
    let mut all: Vec<(u32, usize)> = Vec::new();
    for (owner, member) in other_members.iter().enumerate() {
        all.extend(member.tokens.iter().map(|token| (*token, owner)));
    }
    if all.is_empty() {
        return if kept.len() == token_count { kept } else { spread_evenly(token_count, seed) };
    }
    let mine = other_members.len();
    all.extend(kept.iter().map(|token| (*token, mine)));
    all.sort_unstable();
    all.dedup_by_key(|(token, _)| *token);
    let owners = other_members.iter().filter(|member| !member.tokens.is_empty()).count() as u64;
    let mut shares = Shares::of(&all, mine + 1, seed);
    // `wanted` is the number of ring positions that the joining member still needs to own an equal share of the ring. These positions are
    // divided evenly among the tokens that are still to be placed.
    let mut wanted = (RING_SIZE / (owners + 1)).saturating_sub(shares.by_owner[mine]);
    while kept.len() < token_count {
        let left = (token_count - kept.len()) as u64;
        let Some((token, took)) = shares.cut(wanted.div_ceil(left).max(1), mine) else { break };
        wanted = wanted.saturating_sub(took);
        kept.push(token);
    }
    kept.sort_unstable();
    kept
}

/// Reduces `kept`, a member's positions on the hash ring (tokens), to at most `count`. The dropped ones are evenly spread over the list.
fn trim(kept: &[u32], count: usize) -> Vec<u32> {
    if kept.len() <= count {
        return kept.to_vec();
    }
    (0..count).map(|index| kept[index * kept.len() / count]).collect()
}

/// Returns `count` evenly spaced positions on the hash ring (tokens) for the first member of a cluster. The starting position depends on
/// `seed`.
fn spread_evenly(count: usize, seed: u64) -> Vec<u32> {
    let start = (seed >> 32) as u32;
    let mut tokens: Vec<u32> =
        (0..count as u64).map(|index| start.wrapping_add((index * RING_SIZE / count as u64) as u32)).collect();
    tokens.sort_unstable();
    tokens
}

/// A range of the hash ring that one member owns. Ranges are ordered by length, so that the longest is on top of a heap. Ranges of equal
/// length are ordered by `tie`, a pseudo-random number that depends on the joining member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    len: u64,
    tie: u64,
    end: u32,
}

/// How much of the hash ring each member owns, and in which ranges. Heaps find the member with the largest share, and its largest range.
struct Shares {
    seed: u64,
    by_owner: Vec<u64>,
    ranges: Vec<BinaryHeap<Range>>,
    /// A heap of the members by their share of the ring. Each entry is the share, a tie-breaker and the member's index. Outdated entries
    /// are skipped when they are popped.
    largest: BinaryHeap<(u64, u64, usize)>,
}

impl Shares {
    /// Computes how much of the hash ring each member owns. `all` holds pairs of a token and its member. It must be sorted and free of
    /// duplicate tokens.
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

    /// Places a new token on the hash ring for the member `mine`. The token takes up to `want` positions from the member with the largest
    /// share. Returns the token and the number of positions taken, or `None` if no range can be divided.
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
            // Return the position of the new token, which takes the first `took` positions of the range. The existing token at the end of
            // the range keeps the rest.
            return Some((range.end.wrapping_sub(rest as u32), took));
        }
    }
}

/// The number of ring positions after `before`, up to and including `token`. If the two are equal, this is the whole ring.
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
