//! Tests of the public API: examples, properties, and real profiles.

mod support;
mod message;
mod inflate;
mod validate;
mod normalise;
mod as_sent;
mod split;
mod go;
mod codec;
mod oracle;
mod builder;
mod corpus;
mod fuzz;
