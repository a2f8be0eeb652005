//! The context that every part of the server is built from.

use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

use crate::config::ServerSettings;
use crate::target::Roles;
use crate::tls::Tls;

/// The settings and the shared resources of this process.
pub(crate) struct Process {
    pub(crate) settings: ServerSettings,
    pub(crate) roles: Roles,
    pub(crate) tls: Tls,
    pub(crate) clock: SharedClock,
    pub(crate) registry: Registry,
}
