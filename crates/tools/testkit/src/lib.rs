//! Support code for tests. It has builders for profiles, a fake clock, files with expected outputs, random seeds, and real etcd and S3
//! servers. It also finds shared test data and external tools, and reports skipped tests.
//!
//! This crate is never part of the server, and does not depend on any crate for a server component or for storage.

pub mod wire;
pub mod profile;
pub mod frame;
pub mod recorded_runs;
pub mod clock;
pub mod tokio_clock;
pub mod etcd;
pub mod seed;
pub mod golden;
pub mod fuzz;
pub mod skips;
pub mod shared;
pub mod tools;
pub mod ports;
pub mod s3_server;
pub mod s3_without_create;
pub mod stores;
pub mod certificates;

pub use clock::FakeClock;
pub use etcd::EtcdProcess;
pub use frame::ProfileFrameBuilder;
pub use golden::assert_matches_golden_file;
pub use ports::free_port;
pub use profile::ProfileBuilder;
pub use seed::{seed_for_test, seeded_rng, test_iteration_count};
pub use shared::{
    cargo_package_dir, read_shared_test_data_or_skip, shared_test_data_dir_or_skip, shared_test_data_path_or_skip,
};
pub use skips::{MissingTestPrerequisite, report_skipped_test};
pub use tokio_clock::TokioClock;

/// Returns the repository's folder `scripts/lib`.
fn script_library() -> std::path::PathBuf {
    let package = cargo_package_dir();
    let found = package.ancestors().map(|folder| folder.join("scripts/lib")).find(|folder| folder.is_dir());
    found.expect("find scripts/lib")
}
