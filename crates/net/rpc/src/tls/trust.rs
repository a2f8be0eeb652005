//! Whom the internal port and the calls to other members trust at present, apart from the operator's own files.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::secret::ClusterSecret;

/// The state that the internal port and the calls to other members share.
#[derive(Debug)]
pub(super) struct Trust {
    secret: Mutex<ClusterSecret>,
    /// Whether peers without a certificate are accepted and called. Remove in 0.10.0: only members of 0.8.0 lack one.
    admits_unauthenticated: AtomicBool,
    revocations: watch::Sender<()>,
}

impl Trust {
    pub(super) fn new(secret: ClusterSecret) -> Self {
        let revocations = watch::Sender::new(());
        Self { secret: Mutex::new(secret), admits_unauthenticated: AtomicBool::new(false), revocations }
    }

    pub(super) fn secret(&self) -> ClusterSecret {
        self.secret.lock().clone()
    }

    /// Returns the previous secret.
    pub(super) fn replace_secret(&self, secret: ClusterSecret) -> ClusterSecret {
        std::mem::replace(&mut self.secret.lock(), secret)
    }

    pub(super) fn admits_unauthenticated(&self) -> bool {
        self.admits_unauthenticated.load(Ordering::SeqCst)
    }

    pub(super) fn set_admits_unauthenticated(&self, admits: bool) {
        if self.admits_unauthenticated.swap(admits, Ordering::SeqCst) && !admits {
            self.revoke_connections();
        }
    }

    /// Makes the port end its open connections, because some of their clients may no longer be trusted.
    pub(super) fn revoke_connections(&self) {
        self.revocations.send_replace(());
    }

    pub(super) fn revocations(&self) -> Revocations {
        Revocations(Some(self.revocations.subscribe()))
    }
}

/// Tells a port when it must end its open connections.
#[derive(Debug)]
pub(crate) struct Revocations(Option<watch::Receiver<()>>);

impl Revocations {
    /// For a port whose connections keep the trust with which they were opened.
    pub(crate) fn none() -> Self {
        Self(None)
    }

    /// Completes at the next revocation.
    pub(crate) async fn next(&mut self) {
        if let Some(receiver) = &mut self.0
            && receiver.changed().await.is_ok()
        {
            return;
        }
        std::future::pending().await
    }
}
