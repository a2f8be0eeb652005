//! Reads and writes the objects of closed months, which are written once and never change (docs/design/billing.md#closed-months).

use std::collections::BTreeSet;

use flamelake_api::roles::broadcast::encode_cluster_message_as_json;
use flamelake_block::meta::{add_checksum_to_json, has_valid_json_checksum};
use flamelake_model::{StatusError, TenantLife};
use flamelake_object_storage::{Bucket, StorageError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::bill::Bill;
use super::statement::Month;
use crate::changes::to_status;

const FORMAT: u32 = 1;
/// The name of the object that closes a month. It is not a valid name for a life.
const CLOSING_NAME: &str = "@closed";

/// The record that closes a month. Only the bills that it lists are valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Closing {
    pub(super) at_ms: i64,
    pub(super) by: String,
    /// The lives that have a bill.
    pub(super) lives: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
struct Stored<T> {
    format: u32,
    content: T,
}

/// The folder of one month.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClosedMonth<'a> {
    pub(super) bucket: &'a Bucket,
    pub(super) month: Month,
}

impl ClosedMonth<'_> {
    fn folder(self) -> String {
        format!("admin/bills/{}/", self.month)
    }

    fn key(self, name: &str) -> String {
        format!("{}{name}.json", self.folder())
    }

    /// Returns `None` if the month is open.
    pub(super) async fn read_closing(self) -> Result<Option<Closing>, StatusError> {
        self.read(CLOSING_NAME).await
    }

    /// Returns an empty bill if the month was closed without this life.
    pub(super) async fn read_bill(self, closing: &Closing, life: &TenantLife) -> Result<Bill, StatusError> {
        let name = life.to_string();
        if !closing.lives.contains(&name) {
            return Ok(Bill::default());
        }
        let bill = self.read(&name).await?;
        bill.ok_or_else(|| StatusError::damaged_object(&self.key(&name), "the bill of a closed month is missing"))
    }

    /// Lists the lives whose bills have been written, also by an attempt that did not close the month.
    pub(super) async fn list_written(self) -> Result<BTreeSet<TenantLife>, StatusError> {
        let folder = self.folder();
        let entries = self.bucket.list(&folder).await.map_err(to_status)?;
        let names = entries.iter().filter_map(|entry| entry.key.strip_prefix(&folder)?.strip_suffix(".json"));
        Ok(names.filter_map(TenantLife::parse).collect())
    }

    /// Writes a bill, unless the life has one.
    pub(super) async fn write_bill(self, life: &TenantLife, bill: &Bill) -> Result<(), StatusError> {
        self.write(&life.to_string(), bill).await
    }

    /// Closes the month, unless it is closed.
    pub(super) async fn write_closing(self, closing: &Closing) -> Result<(), StatusError> {
        self.write(CLOSING_NAME, closing).await
    }

    async fn write(self, name: &str, content: &(impl Serialize + Sync)) -> Result<(), StatusError> {
        let json = add_checksum_to_json(&encode_cluster_message_as_json(&Stored { format: FORMAT, content }));
        self.bucket.put_if_absent(&self.key(name), json.into()).await.map(drop).map_err(to_status)
    }

    async fn read<T: DeserializeOwned>(self, name: &str) -> Result<Option<T>, StatusError> {
        let key = self.key(name);
        let bytes = match self.bucket.get(&key).await {
            Err(StorageError::NotFound { .. }) => return Ok(None),
            read => read.map_err(to_status)?,
        };
        let why = match serde_json::from_slice::<Stored<T>>(&bytes) {
            _ if !has_valid_json_checksum(&bytes) => "its checksum is wrong",
            Ok(stored) if stored.format == FORMAT => return Ok(Some(stored.content)),
            _ => "it has a format that this release does not support",
        };
        Err(StatusError::damaged_object(&key, why))
    }
}
