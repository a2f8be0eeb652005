//! The five-part profile type id (docs/compatibility/query.md#profile-types).

use std::fmt;

use crate::{Coded, ErrorCode};

/// `name:sample_type:sample_unit:period_type:period_unit`. Period parts may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ProfileType {
    /// The profile's name, e.g. `process_cpu` (label `__name__`).
    pub name: String,
    /// The sample type, such as `cpu` (label `__type__`).
    pub sample_type: String,
    /// The sample unit, such as `nanoseconds` (label `__unit__`).
    pub sample_unit: String,
    /// The period type, such as `cpu` (label `__period_type__`). Empty if the profile has no period type.
    pub period_type: String,
    /// The period unit, such as `nanoseconds` (label `__period_unit__`). Empty if the profile has no period type.
    pub period_unit: String,
}

impl ProfileType {
    /// Parses a five-part id, ignoring surrounding whitespace. For compatibility with other servers, a sixth part is accepted and dropped.
    /// Any part may be empty.
    pub fn parse(id: &str) -> Result<Self, ProfileTypeError> {
        let parts: Vec<&str> = id.trim().split(':').collect();
        let (5 | 6, [name, sample_type, sample_unit, period_type, period_unit, ..]) = (parts.len(), parts.as_slice())
        else {
            return Err(ProfileTypeError { parts: parts.len(), id: id.to_owned() });
        };
        Ok(Self {
            name: (*name).to_owned(),
            sample_type: (*sample_type).to_owned(),
            sample_unit: (*sample_unit).to_owned(),
            period_type: (*period_type).to_owned(),
            period_unit: (*period_unit).to_owned(),
        })
    }
}

impl fmt::Display for ProfileType {
    /// The five-part id, equal to the label `__profile_type__`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}:{}:{}", self.name, self.sample_type, self.sample_unit, self.period_type, self.period_unit)
    }
}

/// Whether profiles of this type are snapshots of a state, such as memory in use, instead of amounts that add up over time.
pub fn is_state(profile_type: &str) -> bool {
    let kind = profile_type.split(':').nth(1).unwrap_or_default();
    ["inuse_", "goroutine", "live"].iter().any(|start| kind.starts_with(start))
}

/// An id with too few or too many parts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "profile-type selection must be of the form <name>:<sample-type>:<sample-unit>:<period-type>:<period-unit>(:delta), got({parts}): {id:?}"
)]
pub struct ProfileTypeError {
    /// Number of parts in the id.
    pub parts: usize,
    /// The id as given.
    pub id: String,
}

impl Coded for ProfileTypeError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidArgument
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_that_was_copied_with_its_line_end_is_the_same() {
        let id = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
        for text in [id, &format!(" {id}\r\n"), &format!("{id}:delta ")] {
            assert_eq!(ProfileType::parse(text).unwrap().to_string(), id);
        }
        let told = ProfileType::parse("cpu").unwrap_err().to_string();
        assert!(told.ends_with(r#"got(1): "cpu""#), "{told}");
    }
}
