//! Prometheus' read API over profiles, so that dashboards and alert rules can query what functions cost (`docs/promql.md`).
//!
//! [`http`] accepts a query, `flamelake_promql` evaluates it, and [`source`] reads the samples with the same queries that all other APIs
//! use. [`metrics`] defines which metrics exist and how labels are named.

mod http;
mod call;
mod params;
mod metrics;
mod source;
mod labels;
mod federate;
