//! Measures rings of 1 to 1,000 ingesters: shares, services moved by a join, bytes in etcd and lookup time. It uses the real token and
//! lookup code, but no etcd.
#![expect(clippy::print_stdout, reason = "the benchmark prints its results as a table")]
#![expect(clippy::disallowed_methods, reason = "the benchmark measures real time")]

use std::hint::black_box;
use std::sync::Arc;
use std::time::Instant;

use flamelake_model::TenantId;
use flamelake_ring::{
    ClusterMemberRecord, ClusterRole, HashRingPosition, MEMBER_FORMAT_VERSION, MemberId, MemberLifecycleState,
    MemberStatus, RingSnapshot, choose_ring_tokens,
};
use ulid::Ulid;

const TOKENS: usize = 128;
const KEYS: u32 = 100_000;

fn member(number: usize, others: &[ClusterMemberRecord]) -> ClusterMemberRecord {
    let name = format!("ingester-{number}");
    let tokens = choose_ring_tokens(&name, &[], TOKENS, &others.iter().collect::<Vec<_>>());
    ClusterMemberRecord {
        format: MEMBER_FORMAT_VERSION,
        id: MemberId::parse(&name).expect("a plain name"),
        incarnation: Ulid::from_parts(1, 1),
        roles: vec![ClusterRole::Ingester],
        address: format!("10.0.{}.{}:9095", number / 256, number % 256),
        zone: String::new(),
        state: MemberLifecycleState::Active,
        log_url: Some("bucket".to_owned()),
        opens_marks: false,
        storage_format: None,
        reads_format: None,
        storage: None,
        cluster_id: None,
        announcement: Default::default(),
        registered_at_ms: 1_800_000_000_000,
        read_only_since_ms: None,
        tokens,
    }
}

fn snapshot(members: &[ClusterMemberRecord]) -> RingSnapshot {
    let seen = |member: &ClusterMemberRecord| MemberStatus::new(Arc::new(member.clone()), true, false);
    RingSnapshot::new(1, members.iter().map(seen).collect())
}

fn keys() -> Vec<HashRingPosition> {
    let tenant = TenantId::anonymous();
    (0..KEYS).map(|number| HashRingPosition::for_service(&tenant, &format!("service-{number}"))).collect()
}

fn owners(snapshot: &RingSnapshot, keys: &[HashRingPosition]) -> Vec<MemberId> {
    keys.iter().map(|key| snapshot.ingesters_for_ring_position(*key, 1)[0].id.clone()).collect()
}

fn main() {
    let keys = keys();
    println!(
        "| ingesters | largest share / fair | services moved by one more | fair | bytes in etcd | a view is built in | a lookup |\n|---|---|---|---|---|---|---|"
    );
    let mut members: Vec<ClusterMemberRecord> = Vec::new();
    for size in [1, 3, 10, 30, 100, 300, 1_000] {
        while members.len() < size {
            members.push(member(members.len(), &members));
        }
        let started = Instant::now();
        let before = snapshot(&members);
        let built = started.elapsed();
        let shares = before.ring_fraction_by_member(ClusterRole::Ingester);
        let largest = shares.iter().map(|(_, share)| *share).fold(0.0, f64::max) * size as f64;
        let bytes: usize = members.iter().map(|member| member.to_json().len()).sum();
        let started = Instant::now();
        for key in &keys {
            drop(black_box(before.ingesters_for_ring_position(*key, 3)));
        }
        let lookup = started.elapsed() / KEYS;
        let joining = member(size, &members);
        let after = snapshot(&members.iter().cloned().chain([joining]).collect::<Vec<_>>());
        let old = owners(&before, &keys);
        let new = owners(&after, &keys);
        let moved = old.iter().zip(&new).filter(|(old, new)| old != new).count();
        println!(
            "| {size} | {largest:.2} | {:.2} % | {:.2} % | {} kB | {built:.1?} | {lookup:.1?} |",
            moved as f64 / f64::from(KEYS) * 100.0,
            100.0 / (size + 1) as f64,
            bytes / 1000
        );
    }
}
