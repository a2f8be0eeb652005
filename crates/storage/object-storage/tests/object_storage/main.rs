//! The tests of the object stores through the public API of the crate. They share one test binary, because each binary must be linked.

mod arbiter;
mod backends;
mod responses;
mod s3;
mod stores;
mod tenant_keys;
