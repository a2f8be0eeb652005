//! A caller reaches only its own tenants and permissions (promise P4 of `ARCHITECTURE.md`).

mod access;
pub(crate) mod auth;
mod isolation;
mod security;
mod service;
mod teams;
mod tls;
