//! Shares stay fair while members come and go, and only the joiner gains keys.

use proptest::prelude::*;
use rand::seq::IndexedRandom as _;

use super::*;
use crate::fixtures::{member, owners_of};
use crate::member::{ClusterMemberRecord, ClusterRole};

fn join(members: &mut Vec<ClusterMemberRecord>, name: &str, count: usize) {
    let others: Vec<&ClusterMemberRecord> = members.iter().collect();
    let tokens = choose_ring_tokens(name, &[], count, &others);
    assert_eq!(tokens.len(), count);
    members.push(ClusterMemberRecord { tokens, ..member(name, &[ClusterRole::Ingester]) });
}

fn cluster(size: usize, count: usize) -> Vec<ClusterMemberRecord> {
    let mut members = Vec::new();
    for index in 0..size {
        join(&mut members, &format!("ingester-{index}"), count);
    }
    members
}

/// The ratio of the largest share to the fair share.
fn worst(members: &[ClusterMemberRecord]) -> f64 {
    let mut all: Vec<(u32, usize)> = members
        .iter()
        .enumerate()
        .flat_map(|(owner, member)| member.tokens.iter().map(move |token| (*token, owner)))
        .collect();
    all.sort_unstable();
    let shares = Shares::of(&all, members.len(), 0).by_owner;
    assert_eq!(shares.iter().sum::<u64>(), RING_SIZE);
    let largest = shares.into_iter().max().unwrap_or(0);
    largest as f64 * members.len() as f64 / RING_SIZE as f64
}

/// Checks the bounds on shares that docs/decisions.md#5-our-own-token-circle-with-chosen-tokens documents.
#[test]
fn nobody_owns_much_more_than_its_fair_share() {
    for (count, bound, sizes) in [(128, 1.25, &[2, 3, 5, 16, 100, 600][..]), (1024, 1.1, &[2, 3, 10, 60])] {
        for size in sizes {
            let worst = worst(&cluster(*size, count));
            assert!(worst <= bound, "{size} members of {count} tokens: {worst}");
            assert!(worst < 1.01, "the decision page promises less: {worst}");
        }
    }
}

#[test]
fn shares_stay_fair_while_members_come_and_go() {
    let mut rng = flamelake_testkit::seeded_rng("shares_stay_fair");
    let mut members = cluster(12, 128);
    for step in 0..200 {
        let leaves = members.len() > 4 && rng.random_bool(0.5);
        if leaves {
            let index = rng.random_range(0..members.len());
            members.remove(index);
        } else if members.len() < 40 {
            join(&mut members, &format!("late-{step}"), 128);
        }
        assert!(worst(&members) <= 1.25, "step {step}, {} members: {}", members.len(), worst(&members));
    }
    // Departures without joins make the shares less even. The next member to join takes keys from the largest shares.
    while members.len() > 3 {
        let gone = members.choose(&mut rng).unwrap().id.clone();
        members.retain(|member| member.id != gone);
    }
    let scattered = worst(&members);
    join(&mut members, "healer", 128);
    assert!(scattered <= 1.35 && worst(&members) <= scattered, "{scattered}, then {}", worst(&members));
}

#[test]
fn tokens_are_kept_trimmed_and_filled_up() {
    let members = cluster(4, 128);
    let (last, others) = members.split_last().unwrap();
    let others: Vec<&ClusterMemberRecord> = others.iter().collect();
    let again = |count| choose_ring_tokens("ingester-3", &last.tokens, count, &others);
    assert_eq!(again(128), last.tokens);
    let fewer = again(64);
    let more = again(256);
    assert_eq!((fewer.len(), more.len()), (64, 256));
    assert!(fewer.iter().all(|token| last.tokens.contains(token)));
    assert!(last.tokens.iter().all(|token| more.contains(token)));
    let alone = choose_ring_tokens("a", &[], 4, &[]);
    assert!(alone.windows(2).all(|pair| pair[1] - pair[0] == 1 << 30), "{alone:?}");
}

#[test]
fn a_full_circle_is_no_endless_loop() {
    let one = |tokens| ClusterMemberRecord { tokens, ..member("a", &[ClusterRole::Ingester]) };
    let full = one((0..2000).collect());
    let tokens = choose_ring_tokens("b", &[], 128, &[&full]);
    assert!(tokens.iter().all(|token| !full.tokens.contains(token)) && !tokens.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// When one member joins or leaves, about 1/n of the keys move, all of them to or from that member.
    #[test]
    fn moving_one_member_moves_one_nth(size in 1_usize..40, count in prop::sample::select(vec![16_usize, 128, 512]), name in "[a-z]{1,8}") {
        let before = cluster(size, count);
        let mut after = before.clone();
        join(&mut after, &name, count);
        let keys: Vec<u32> = (0..20_000_u32).map(|index| index.wrapping_mul(0x9e37_79b9)).collect();
        let old = owners_of(&before, &keys);
        let new = owners_of(&after, &keys);
        let moved: Vec<_> = old.iter().zip(&new).filter(|(old, new)| old != new).collect();
        prop_assert!(moved.iter().all(|(_, new)| **new == name), "a key moved between two others");
        let share = moved.len() as f64 / keys.len() as f64;
        let fair = 1.0 / (size + 1) as f64;
        prop_assert!((share - fair).abs() < 0.15 * fair + 0.01, "{share} of the keys moved, fair is {fair}");
        // Leaving reverses joining.
        after.pop();
        prop_assert_eq!(owners_of(&after, &keys), old);
    }
}
