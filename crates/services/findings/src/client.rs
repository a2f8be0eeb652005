//! The HTTP client for receivers and for Prometheus.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flamelake_outgoing::HttpOptions;
use reqwest::Client;

/// The timeout of a request. It is longer than the connect timeout, so that an unreachable receiver is reported as such.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);

/// The HTTP client for all servers that need no certificates of their own. It is created on first use, which reads the CA certificates.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedClient(Arc<OnceLock<Client>>);

impl SharedClient {
    pub(crate) fn open(&self) -> reqwest::Result<&Client> {
        if let Some(client) = self.0.get() {
            return Ok(client);
        }
        let client = HttpOptions::new(TIMEOUT).build_client()?;
        Ok(self.0.get_or_init(|| client))
    }
}
