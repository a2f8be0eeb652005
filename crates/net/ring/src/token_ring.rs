//! The consistent-hash ring of the members with one role. It finds the member that owns a position, and that member's neighbours. It is
//! immutable, and is rebuilt whenever the member list changes.

use crate::key::HashRingPosition;
use crate::tokens::{RING_SIZE, range_len};

/// A consistent-hash ring. Members are identified by their position in the input of [`new`](Self::new).
#[derive(Clone, Debug, Default)]
pub struct TokenRing {
    /// Pairs of a token (a position on the hash ring) and the index of its member, sorted by token, without duplicate tokens.
    tokens: Vec<(u32, u32)>,
    /// The zone of each member, by member index. Each zone name is replaced by a number.
    zones: Vec<u32>,
    zone_count: usize,
}

impl TokenRing {
    /// Builds the ring from each member's tokens (positions on the hash ring) and zone. A duplicate token goes to the first member that has
    /// it, so pass the members sorted by id.
    pub fn new<'a>(tokens_and_zone_per_member: impl IntoIterator<Item = (&'a [u32], &'a str)>) -> Self {
        let mut tokens = Vec::new();
        let mut zones = Vec::new();
        let mut names = Vec::new();
        for (number, (own, zone)) in tokens_and_zone_per_member.into_iter().enumerate() {
            tokens.extend(own.iter().map(|token| (*token, number as u32)));
            let zone_number = names.iter().position(|name| *name == zone).unwrap_or_else(|| {
                names.push(zone);
                names.len() - 1
            });
            zones.push(zone_number as u32);
        }
        tokens.sort_unstable();
        tokens.dedup_by_key(|(token, _)| *token);
        Self { tokens, zones, zone_count: names.len() }
    }

    /// Returns the index of the first member, clockwise from the position `key`, for which `is_usable` returns true. Members are
    /// numbered from 0, in the order of the input of [`TokenRing::new`].
    pub fn first_usable_member(&self, key: HashRingPosition, is_usable: impl Fn(usize) -> bool) -> Option<usize> {
        self.clockwise(key).find(|member| is_usable(*member))
    }

    /// Up to `count` distinct usable members: the one that [`first_usable_member`](Self::first_usable_member) returns, then its neighbours
    /// clockwise.
    ///
    /// If there are several zones, members are picked in rounds, and each round takes the next member of every zone. The result for a
    /// smaller `count` is a prefix of the result for a larger one.
    pub(crate) fn usable_members_clockwise_from(
        &self,
        key: HashRingPosition,
        count: usize,
        is_usable: impl Fn(usize) -> bool,
    ) -> Vec<usize> {
        let one_zone = self.zone_count <= 1;
        // With several zones, the next member of a zone can be anywhere on the ring, so all members are collected first.
        let enough = if one_zone { count } else { usize::MAX };
        let mut seen = vec![false; self.zones.len()];
        let mut found = Vec::new();
        let mut unseen = seen.len();
        for member in self.clockwise(key) {
            if found.len() >= enough || unseen == 0 {
                break;
            }
            if !seen[member] {
                seen[member] = true;
                unseen -= 1;
                if is_usable(member) {
                    found.push(member);
                }
            }
        }
        if one_zone { found } else { self.interleave_zones(found, count) }
    }

    fn interleave_zones(&self, mut rest: Vec<usize>, count: usize) -> Vec<usize> {
        let mut picked = Vec::new();
        while !rest.is_empty() && picked.len() < count {
            let mut met = vec![false; self.zone_count];
            rest.retain(|member| {
                let again = std::mem::replace(&mut met[self.zones[*member] as usize], true);
                if !again {
                    picked.push(*member);
                }
                again
            });
        }
        picked.truncate(count);
        picked
    }

    /// Walks once around the hash ring from the position `key`, and yields the index of the member that owns each token. A member has many
    /// tokens, so it appears many times.
    fn clockwise(&self, key: HashRingPosition) -> impl Iterator<Item = usize> {
        let start = self.tokens.partition_point(|(token, _)| *token < key.0);
        self.tokens[start..].iter().chain(&self.tokens[..start]).map(|(_, member)| *member as usize)
    }

    /// The fraction of the ring that each member owns, from 0 to 1.
    pub fn ring_fraction_by_member(&self) -> Vec<f64> {
        let mut shares = vec![0_u64; self.zones.len()];
        for (before, token, member) in self.token_ranges_with_member_index() {
            shares[member] += range_len(before, token);
        }
        shares.into_iter().map(|share| share as f64 / RING_SIZE as f64).collect()
    }

    /// Returns the ranges into which the members' positions divide the ring, each as its exclusive start, its inclusive end and the index
    /// of its member.
    pub(crate) fn token_ranges_with_member_index(&self) -> impl Iterator<Item = (u32, u32, usize)> {
        let last = self.tokens.last().map_or(0, |(token, _)| *token);
        let before = std::iter::once(last).chain(self.tokens.iter().map(|(token, _)| *token));
        before.zip(&self.tokens).map(|(before, (token, member))| (before, *token, *member as usize))
    }
}

#[cfg(test)]
mod tests;
