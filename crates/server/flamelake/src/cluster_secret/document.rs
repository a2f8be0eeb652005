//! The object `cluster/secret.json` (`docs/design/members.md#format-version-1`), and which of its certificates are in force at a given time.

use anyhow::{Context as _, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use flamelake_object_storage::{Bucket, StorageError};
use flamelake_rpc::tls::{ClusterSecret, SecretCertificate};
use serde::{Deserialize, Serialize};
use ulid::Ulid;

pub(super) const KEY: &str = "cluster/secret.json";
const FORMAT: u32 = 1;
/// The age at which members begin to present a new certificate. All of them have read it several times by then.
const PRESENTED_AFTER_MS: i64 = 30_000;
/// The age of a new certificate at which members stop trusting its predecessor.
pub(super) const REPLACES_AFTER_MS: i64 = 60_000;

/// The identity and the secret of a cluster. It does not implement `Debug`, so that it cannot get into a log.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SecretDocument {
    format: u32,
    pub(super) cluster_id: Ulid,
    /// Remove in 0.10.0: whether members of 0.8.0, which have no secret, may take part.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) admits_previous_release: bool,
    /// Oldest first.
    certificates: Vec<StoredCertificate>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredCertificate {
    created_at_ms: i64,
    certificate: String,
    key: String,
}

impl SecretDocument {
    /// Generates the identity and the secret of a new cluster.
    pub(super) fn generate(admits_previous_release: bool, now_ms: i64) -> anyhow::Result<Self> {
        let certificates = vec![StoredCertificate::generate(now_ms)?];
        Ok(Self { format: FORMAT, cluster_id: Ulid::generate(), admits_previous_release, certificates })
    }

    /// Returns `None` if the object does not exist.
    pub(super) async fn read(bucket: &Bucket) -> anyhow::Result<Option<Self>> {
        match bucket.get(KEY).await {
            Ok(bytes) => Self::parse(&bytes).map(Some),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn parse(bytes: &[u8]) -> anyhow::Result<Self> {
        // Drop the parser's error, because it may quote the key.
        let damaged = || anyhow!("{KEY} is damaged: delete it, and a running member or the next start writes it again");
        let value: serde_json::Value = serde_json::from_slice(bytes).map_err(|_| damaged())?;
        let format = value["format"].as_u64().ok_or_else(damaged)?;
        ensure!(
            format == u64::from(FORMAT),
            "{KEY} has format version {format}, which this release cannot read: upgrade this binary"
        );
        let document: Self = serde_json::from_value(value).map_err(|_| damaged())?;
        document.secret_at(i64::MIN).map_err(|_| damaged())?;
        Ok(document)
    }

    /// Stores the document, unless the storage already has one.
    pub(super) async fn create(&self, bucket: &Bucket) -> anyhow::Result<()> {
        bucket.put_if_absent(KEY, serde_json::to_vec(self)?.into()).await?;
        Ok(())
    }

    /// Stores the document in place of the present one. Of two concurrent rotations, the later one stays. That is safe, because members
    /// present a certificate only long after it was written.
    pub(super) async fn replace(&self, bucket: &Bucket) -> anyhow::Result<()> {
        Ok(bucket.put(KEY, serde_json::to_vec(self)?.into()).await?)
    }

    /// Adds a certificate that will replace the others, and drops those that are no longer trusted.
    pub(super) fn add_certificate(&mut self, now_ms: i64) -> anyhow::Result<()> {
        self.certificates.drain(..self.find_newest_of_age(REPLACES_AFTER_MS, now_ms));
        self.certificates.push(StoredCertificate::generate(now_ms)?);
        self.admits_previous_release = false;
        Ok(())
    }

    /// Returns the certificates that are in force at `now_ms`.
    pub(super) fn secret_at(&self, now_ms: i64) -> anyhow::Result<ClusterSecret> {
        let presented = self.certificates.get(self.find_newest_of_age(PRESENTED_AFTER_MS, now_ms));
        let trusted = &self.certificates[self.find_newest_of_age(REPLACES_AFTER_MS, now_ms)..];
        Ok(ClusterSecret {
            presented: presented.context("there is no certificate")?.decode()?,
            trusted: trusted.iter().map(StoredCertificate::decode).collect::<Result<_, _>>()?,
        })
    }

    /// Returns the index of the newest certificate that is at least `age_ms` old, or else that of the oldest one.
    fn find_newest_of_age(&self, age_ms: i64, now_ms: i64) -> usize {
        let is_old = |stored: &StoredCertificate| now_ms.saturating_sub(stored.created_at_ms) >= age_ms;
        self.certificates.iter().rposition(is_old).unwrap_or(0)
    }
}

impl StoredCertificate {
    fn generate(created_at_ms: i64) -> anyhow::Result<Self> {
        let SecretCertificate { certificate, key } = SecretCertificate::generate()?;
        Ok(Self { created_at_ms, certificate: BASE64.encode(certificate), key: BASE64.encode(key) })
    }

    fn decode(&self) -> anyhow::Result<SecretCertificate> {
        Ok(SecretCertificate { certificate: BASE64.decode(&self.certificate)?, key: BASE64.decode(&self.key)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How far the views of two members can be apart: one interval between reads, and a difference between their clocks.
    const LAG_MS: i64 = 25_000;

    #[test]
    fn members_trust_each_other_at_every_moment_of_two_rotations() {
        let mut versions = vec![(i64::MIN, SecretDocument::generate(true, 0).unwrap())];
        for at_ms in [100_000, 120_000] {
            let mut next = versions.last().unwrap().1.clone();
            next.add_certificate(at_ms).unwrap();
            versions.push((at_ms, next));
        }
        let seen_at = |ms| versions.iter().rfind(|(at_ms, _)| *at_ms <= ms).unwrap().1.secret_at(ms).unwrap();
        for ms in (0..300_000).step_by(5_000) {
            let (prompt, late) = (seen_at(ms), seen_at(ms - LAG_MS));
            assert!(late.trusted.contains(&prompt.presented), "at {ms} ms");
            assert!(prompt.trusted.contains(&late.presented), "at {ms} ms");
        }
        let last = seen_at(120_000 + REPLACES_AFTER_MS);
        assert_eq!(last.trusted, std::slice::from_ref(&last.presented));
        assert_ne!(last.presented, seen_at(0).presented);
        let (first, third) = (&versions[0].1, &versions[2].1);
        assert_eq!((third.cluster_id, third.admits_previous_release), (first.cluster_id, false));
    }

    #[test]
    fn a_rotation_drops_the_keys_that_are_no_longer_trusted() {
        let mut document = SecretDocument::generate(false, 0).unwrap();
        for day in 1..5 {
            document.add_certificate(day * 86_400_000).unwrap();
        }
        assert_eq!(document.certificates.len(), 2);
    }

    #[test]
    fn version_1_is_read_and_damage_is_reported_without_the_key() {
        let stored = r#"{"format":1,"cluster_id":"01ARZ3NDEKTSV4RRFFQ69G5FAV","admits_previous_release":true,"certificates":[{"created_at_ms":7,"certificate":"AQ==","key":"Ag=="}]}"#;
        let document = SecretDocument::parse(stored.as_bytes()).unwrap();
        assert_eq!(document.secret_at(7).unwrap().presented, SecretCertificate { certificate: vec![1], key: vec![2] });
        assert_eq!(serde_json::to_string(&document).unwrap(), stored);
        let error = |text: String| format!("{:#}", SecretDocument::parse(text.as_bytes()).err().unwrap());
        assert!(error(stored.replace(":1,", ":2,")).contains("upgrade this binary"));
        let without_certificates = format!("{}[]}}", stored.split('[').next().unwrap());
        for text in [stored.replace(":7", r#":"Ag==""#), stored.replace("AQ==", "?"), without_certificates] {
            let message = error(text);
            assert!(message.contains("is damaged") && !message.contains("Ag=="), "{message}");
        }
    }

    #[tokio::test]
    async fn the_first_secret_stays() {
        let bucket = Bucket::in_memory();
        assert!(SecretDocument::read(&bucket).await.unwrap().is_none());
        let [first, second] = [0, 1].map(|ms| SecretDocument::generate(false, ms).unwrap());
        first.create(&bucket).await.unwrap();
        second.create(&bucket).await.unwrap();
        assert!(SecretDocument::read(&bucket).await.unwrap() == Some(first));
    }
}
