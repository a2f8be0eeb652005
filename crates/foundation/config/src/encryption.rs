//! The values of the limits `s3_sse_type` and `s3_sse_kms_key_id`, which choose how S3 encrypts a tenant's objects.

use crate::ConfigValueType;

/// The longest ID of a key that AWS KMS accepts.
const KEY_ID_BYTES_MAX: usize = 2048;

/// A kind of server-side encryption.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SseType {
    /// What applies to all other objects of the bucket.
    #[default]
    Inherited,
    /// With keys that S3 manages.
    S3,
    /// With a key of the key management service.
    Kms,
}

/// The ID, ARN or alias of a KMS key. It can be empty, and is always valid in an HTTP header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KmsKeyId(String);

impl KmsKeyId {
    /// The ID as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl ConfigValueType for SseType {
    const KIND: &'static str = "text";
    const EXPECTED: &'static str = "SSE-KMS, SSE-S3 or nothing";

    fn from_text(text: &str) -> Option<Self> {
        let all = [Self::Inherited, Self::S3, Self::Kms];
        all.into_iter().find(|kind| kind.to_text().eq_ignore_ascii_case(text.trim()))
    }

    fn to_text(&self) -> String {
        let text = match self {
            Self::Inherited => "",
            Self::S3 => "SSE-S3",
            Self::Kms => "SSE-KMS",
        };
        text.to_owned()
    }
}

impl ConfigValueType for KmsKeyId {
    const KIND: &'static str = "text";
    const EXPECTED: &'static str = "the ID, ARN or alias of a KMS key, without spaces";

    fn from_text(text: &str) -> Option<Self> {
        let id = text.trim();
        let is_valid = id.len() <= KEY_ID_BYTES_MAX && id.bytes().all(|byte| byte.is_ascii_graphic());
        is_valid.then(|| Self(id.to_owned()))
    }

    fn to_text(&self) -> String {
        self.0.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_has_any_case_and_a_key_fits_into_a_header() {
        assert_eq!(SseType::from_text(" sse-kms"), Some(SseType::Kms));
        assert_eq!(SseType::from_text(""), Some(SseType::Inherited));
        assert_eq!(SseType::from_text("AES256"), None);
        assert_eq!(KmsKeyId::from_text("alias/acme\n").unwrap().as_str(), "alias/acme");
        assert_eq!(KmsKeyId::from_text("a\nb"), None);
    }
}
