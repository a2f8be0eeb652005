//! Preloads the indexes of the newest blocks that this store-gateway owns, at startup and whenever it takes over blocks of another one.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_catalog::CatalogStore;
use flamelake_ring::{ClusterRole, MemberId, RingHandle, RingSnapshot};
use flamelake_store_gateway::StoreGateway;
use tracing::{info, warn};

/// The maximum number of blocks whose indexes are preloaded. It is more than the store-gateway's cache can hold.
const BLOCKS_MAX: usize = 10_000;

/// The background task that warms up the store-gateway's cache.
pub(crate) struct WarmUp {
    pub(crate) gateway: StoreGateway,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) ring: RingHandle,
    pub(crate) own: MemberId,
}

impl WarmUp {
    pub(crate) async fn run(self) {
        let mut ring = self.ring.snapshot();
        let mut before = None;
        loop {
            let owners = Owners::of(&ring);
            if owners.give_more_to(&self.own, before.as_ref()) {
                self.load_indexes(&ring).await;
            }
            ring = self.ring.wait_for_snapshot(|newer| Owners::of(newer) != owners).await;
            before = Some(owners);
        }
    }

    async fn load_indexes(&self, ring: &RingSnapshot) {
        let is_own = |block| ring.store_gateways_for_block(block, 1).first().is_none_or(|owner| owner.id == self.own);
        match self.catalog.newest_blocks(BLOCKS_MAX, is_own).await {
            Ok(blocks) => {
                let loaded = self.gateway.preload_block_indexes(blocks).await;
                info!(blocks = loaded, "preloaded the indexes of the newest blocks");
            }
            Err(error) => warn!(
                error = &error as &dyn std::error::Error,
                "cannot preload block indexes, so the first queries may be slower"
            ),
        }
    }
}

/// The hash-ring tokens of each usable store-gateway. Only these tokens determine which store-gateway owns a block.
#[derive(Debug, PartialEq, Eq)]
struct Owners(BTreeMap<MemberId, Vec<u32>>);

impl Owners {
    fn of(ring: &RingSnapshot) -> Self {
        let usable = ring
            .members_with_role(ClusterRole::StoreGateway)
            .filter(|seen| seen.accepts_work(ClusterRole::StoreGateway));
        Self(usable.map(|seen| (seen.member.id.clone(), seen.member.tokens.clone())).collect())
    }

    /// Whether the process `own` is one of the usable store-gateways, and can therefore own blocks. Also true if there is no usable
    /// store-gateway, because the process then runs alone.
    fn include(&self, own: &MemberId) -> bool {
        self.0.is_empty() || self.0.contains_key(own)
    }

    /// Whether the store-gateway `own` may have been assigned new blocks since the set of store-gateways was `before`. That happens if
    /// `own` has just joined, or if another store-gateway has left or changed its ring tokens. Another store-gateway that joins only takes
    /// blocks away.
    fn give_more_to(&self, own: &MemberId, before: Option<&Self>) -> bool {
        let has_left = |(id, tokens): (&MemberId, &Vec<u32>)| id != own && self.0.get(id) != Some(tokens);
        self.include(own) && before.is_none_or(|before| !before.include(own) || before.0.iter().any(has_left))
    }
}

#[cfg(test)]
mod tests {
    use flamelake_ring::{ClusterMemberRecord, MEMBER_FORMAT_VERSION, MemberLifecycleState, MemberStatus};

    use super::*;

    /// The first letter of a name gives the member's role, and a name that ends in `-down` has no lease.
    fn owners(names: &[&str]) -> Owners {
        let status = |name: &&str| {
            let member = ClusterMemberRecord {
                format: MEMBER_FORMAT_VERSION,
                id: MemberId::parse(name.trim_end_matches("-down")).unwrap(),
                incarnation: Default::default(),
                roles: vec![if name.starts_with('g') { ClusterRole::StoreGateway } else { ClusterRole::Ingester }],
                address: String::new(),
                zone: String::new(),
                state: MemberLifecycleState::Active,
                log_url: None,
                opens_marks: false,
                storage_format: None,
                reads_format: None,
                storage: None,
                cluster_id: None,
                announcement: Default::default(),
                registered_at_ms: 0,
                read_only_since_ms: None,
                tokens: vec![u32::from(name.as_bytes()[1])],
            };
            MemberStatus::new(Arc::new(member), !name.ends_with("-down"), false)
        };
        Owners::of(&RingSnapshot::new(names.len() as u64, names.iter().map(status).collect()))
    }

    #[test]
    fn only_a_store_gateway_that_gains_blocks_warms_up() {
        let own = MemberId::parse("g1").unwrap();
        assert!(owners(&[]).give_more_to(&own, None), "a single server starts");
        assert!(owners(&["g1", "g2"]).give_more_to(&own, None));
        assert!(!owners(&["g2"]).give_more_to(&own, None), "it has not joined yet");
        let warms_up = |before: &[&str], now: &[&str]| owners(now).give_more_to(&own, Some(&owners(before)));
        assert!(warms_up(&["g2"], &["g1", "g2"]));
        assert!(warms_up(&["g1", "g2"], &["g1"]));
        assert!(warms_up(&["g1", "g2"], &["g1", "g2-down"]));
        assert!(!warms_up(&[], &["g1"]));
        assert!(!warms_up(&["g1"], &["g1", "g2"]));
        assert!(!warms_up(&["g1", "g2"], &["g2"]));
        assert_eq!(owners(&["g1", "i1"]), owners(&["g1", "i2", "i3"]), "other roles do not matter");
    }
}
