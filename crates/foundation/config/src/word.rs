//! Case-insensitive keyword values.

use std::fmt;
use std::ops::Deref;

use crate::ConfigValueType;

/// The value of a configuration key that accepts one of several keywords, such as `s3`. It is accepted in any letter case and stored in
/// lower case.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct CaseInsensitiveKeyword(String);

impl CaseInsensitiveKeyword {
    /// The word in lower case.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for CaseInsensitiveKeyword {
    fn from(text: &str) -> Self {
        Self(text.trim().to_ascii_lowercase())
    }
}

impl Deref for CaseInsensitiveKeyword {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl PartialEq<&str> for CaseInsensitiveKeyword {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

impl fmt::Debug for CaseInsensitiveKeyword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl fmt::Display for CaseInsensitiveKeyword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ConfigValueType for CaseInsensitiveKeyword {
    const KIND: &'static str = "text";
    const EXPECTED: &'static str = "text";

    fn from_text(text: &str) -> Option<Self> {
        Some(text.into())
    }

    fn to_text(&self) -> String {
        self.0.clone()
    }
}
