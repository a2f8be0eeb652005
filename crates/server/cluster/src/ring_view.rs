//! What one process knows of the ingesters in the ring, as it tells the others.

use flamelake_ring::{self as ring, Role};

/// An ingester, and where it is called.
#[derive(Clone, Debug)]
pub struct KnownIngester {
    /// Its id in the ring.
    pub name: String,
    /// `host:port`.
    pub address: String,
}

/// The ingesters of the ring at one epoch.
#[derive(Clone, Debug)]
pub struct RingView {
    /// Grows with every change of the ring.
    pub epoch: u64,
    /// All of them.
    pub ingesters: Vec<KnownIngester>,
}

impl RingView {
    /// What a process knows that has this snapshot.
    pub fn of(snapshot: &ring::Snapshot) -> Self {
        let ingester = |seen: &ring::Seen| KnownIngester {
            name: seen.member.id.to_string(),
            address: seen.member.address.clone(),
        };
        Self { epoch: snapshot.epoch(), ingesters: snapshot.with_role(Role::Ingester).map(ingester).collect() }
    }
}
