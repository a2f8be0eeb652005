//! Runs third-party object stores for tests, each with an empty bucket. The Python package `scripts/lib/stores` starts
//! them.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use crate::{script_library, tools};

/// A kind of object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectStoreKind {
    /// MinIO, with an ordinary bucket.
    Minio,
    /// MinIO, with a bucket that keeps old versions.
    MinioVersioned,
    /// MinIO, with a bucket whose Object Lock keeps every version for a day.
    MinioLocked,
    /// Microsoft's emulator of Azure Blob Storage.
    Azurite,
    /// Our mock of Google Cloud Storage. It refuses a write with status 429 if the same object was changed less than a second ago.
    GcsMock,
}

/// A running store. Dropping it stops the store and deletes its data.
#[derive(Debug)]
pub struct TestObjectStore {
    launcher: Child,
    /// The Flamelake command-line flags for connecting to the store, separated by tabs.
    flags: String,
}

impl TestObjectStore {
    /// Starts an object store and waits until its bucket exists. If the store is not installed, reports the test as skipped and returns
    /// `None`.
    ///
    /// # Panics
    /// If the store is installed but does not start. Also if it is missing in CI, where a missing tool fails the test.
    pub fn start(test_name: &str, kind: ObjectStoreKind) -> Option<Self> {
        let python = tools::find_program_or_skip_test(test_name, "python3", &["--version"])?;
        let name = match kind {
            ObjectStoreKind::Minio => "minio",
            ObjectStoreKind::MinioVersioned => "minio-versioned",
            ObjectStoreKind::MinioLocked => "minio-locked",
            ObjectStoreKind::Azurite => "azurite",
            ObjectStoreKind::GcsMock => "gcs-mock",
        };
        if !tools::has_real_clock_or_report_skip(test_name) {
            return None;
        }
        let launcher = Command::new(python)
            .args(["-m", "stores", name, test_name])
            .env("PYTHONPATH", script_library())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("start python3");
        let mut store = Self { launcher, flags: String::new() };
        let output = store.launcher.stdout.take().expect("the output is piped");
        BufReader::new(output).read_line(&mut store.flags).expect("read the flags");
        if store.flags.is_empty() {
            assert!(store.launcher.wait().expect("wait for python3").success(), "{name} did not start");
            return None;
        }
        Some(store)
    }

    /// Returns the server flags for connecting to the bucket, without their leading dashes. They include an endpoint
    /// and static credentials.
    pub fn flamelake_storage_flags(&self) -> impl Iterator<Item = &str> {
        self.flags.trim_end().split('\t').map(|flag| flag.trim_start_matches('-'))
    }
}

impl Drop for TestObjectStore {
    fn drop(&mut self) {
        // Waiting closes the launcher's stdin, which makes it stop the store.
        let _ = self.launcher.wait();
    }
}
