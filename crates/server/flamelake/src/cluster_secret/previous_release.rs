//! Works with members of release 0.8.0, which have no secret (`docs/design/members.md#members-of-release-080`).
//!
//! Remove in 0.10.0: the whole file.

use std::time::Duration;

use flamelake_ring::{RingHandle, RingSnapshot};
use flamelake_rpc::tls::MemberTls;
use flamelake_runtime::clock::SharedClock;
use tokio::sync::watch;
use tracing::{info, warn};

use super::document::SecretDocument;

/// How long such a member may still be finishing its requests after it has left the ring.
const LINGER: Duration = Duration::from_secs(30);

/// Whether the ring lists a member of that release with this storage.
pub(super) fn has_used(snapshot: &RingSnapshot, storage: &str) -> bool {
    let mut members = snapshot.members().iter().map(|seen| &seen.member);
    members.any(|member| member.cluster_id.is_none() && member.storage.as_deref() == Some(storage))
}

/// Whether a member of that release is running.
pub(super) fn is_running(snapshot: &RingSnapshot) -> bool {
    snapshot.members().iter().any(|seen| seen.healthy && seen.member.cluster_id.is_none())
}

/// Admits peers without a certificate at once, if that is due. Returns the task that keeps that decision current.
pub(super) fn admit(
    mut document: watch::Receiver<SecretDocument>,
    ring: RingHandle,
    tls: MemberTls,
    clock: SharedClock,
) -> impl Future<Output = ()> {
    let is_due = document.borrow().admits_previous_release && is_running(&ring.snapshot());
    tls.set_admits_unauthenticated(is_due);
    async move {
        tokio::select! {
            biased;
            _ = document.wait_for(|document| !document.admits_previous_release) => {}
            () = follow_ring(is_due, &ring, &tls, &clock) => {}
        }
        tls.set_admits_unauthenticated(false);
        ring.wait_for_snapshot(is_running).await;
        warn!(
            "a member of release 0.8.0 has joined, but cannot authenticate itself. To go back to that release, stop all members first"
        );
    }
}

async fn follow_ring(mut is_admitting: bool, ring: &RingHandle, tls: &MemberTls, clock: &SharedClock) {
    loop {
        if !is_admitting {
            ring.wait_for_snapshot(is_running).await;
            tls.set_admits_unauthenticated(true);
        }
        info!("the internal port accepts callers without a certificate while members of release 0.8.0 are running");
        ring.wait_for_snapshot(|snapshot| !is_running(snapshot)).await;
        is_admitting = tokio::select! {
            _ = ring.wait_for_snapshot(is_running) => true,
            () = clock.sleep(LINGER) => false,
        };
        if !is_admitting {
            tls.set_admits_unauthenticated(false);
            info!("no member of release 0.8.0 is left, so the internal port accepts only callers with a certificate");
        }
    }
}
