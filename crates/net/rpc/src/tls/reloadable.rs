//! Keeps a TLS configuration together with its sources, and rebuilds it when they change.

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use super::files::{Pem, TlsError};
use super::secret::ClusterSecret;

/// What a TLS configuration is built from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sources {
    pub(super) files: Vec<Pem>,
    /// `None` if the cluster's secret is not used.
    pub(super) secret: Option<ClusterSecret>,
}

/// A value such as a TLS configuration. Its sources are kept too, so that a reload can detect changes.
#[derive(Debug)]
pub(super) struct Reloadable<T> {
    sources: Mutex<Sources>,
    value: RwLock<Arc<T>>,
}

impl<T> Reloadable<T> {
    pub(super) fn new(sources: Sources, make: impl FnOnce(&Sources) -> Result<T, TlsError>) -> Result<Self, TlsError> {
        let value = RwLock::new(Arc::new(make(&sources)?));
        Ok(Self { sources: Mutex::new(sources), value })
    }

    /// Returns the PEM files from which the value now in use was built.
    pub(super) fn files(&self) -> Vec<Pem> {
        self.sources.lock().files.clone()
    }

    pub(super) fn get(&self) -> Arc<T> {
        Arc::clone(&self.value.read())
    }

    /// Rebuilds the value if `edit` changes its sources, and returns whether it did. On an error, the previous value stays in use.
    pub(super) fn rebuild_if_changed(
        &self,
        edit: impl FnOnce(&mut Sources),
        make: impl FnOnce(&Sources) -> Result<T, TlsError>,
    ) -> Result<bool, TlsError> {
        let mut sources = self.sources.lock();
        let mut edited = sources.clone();
        edit(&mut edited);
        if edited == *sources {
            return Ok(false);
        }
        *self.value.write() = Arc::new(make(&edited)?);
        *sources = edited;
        Ok(true)
    }
}
