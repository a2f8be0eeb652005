//! The value of the limit `tenant_prefix`.

use flamelake_model::TenantId;

use crate::ConfigValueType;

/// A text with which a tenant's name can begin. It can be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantPrefix(String);

impl TenantPrefix {
    /// The prefix as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl ConfigValueType for TenantPrefix {
    const KIND: &'static str = "text";
    const EXPECTED: &'static str = "the beginning of a tenant's name, such as ns-, of letters, digits and !-_.'()";

    fn from_text(text: &str) -> Option<Self> {
        // A star is valid in a name, but here it is a misplaced pattern.
        let is_valid = !text.contains('*') && TenantId::parse(&format!("{text}x")).is_ok();
        is_valid.then(|| Self(text.to_owned()))
    }

    fn to_text(&self) -> String {
        self.0.clone()
    }
}
