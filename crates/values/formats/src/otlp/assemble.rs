//! Assembles a request in the newest version of the OTLP schema. The profiles are passed in as raw bytes, because their encoding depends on
//! the schema version of the sender.

use bytes::Bytes;

use super::wire::{Dictionary, Export, Profile, ResourceProfiles, ScopeProfiles, UndecodedExportRequest};

/// Converts `raw` to a request in the newest OTLP schema. `read` decodes the bytes of each profile, and may add entries to `dictionary`,
/// the request's shared tables of strings and stacks.
pub(super) fn assemble(
    raw: &UndecodedExportRequest,
    mut dictionary: Dictionary,
    mut read: impl FnMut(&mut Dictionary, Bytes) -> Result<Vec<Profile>, String>,
) -> Result<Export, String> {
    let mut resource_profiles = Vec::new();
    for resource in &raw.resource_profiles {
        let mut scope_profiles = Vec::new();
        for scope in &resource.scope_profiles {
            let mut profiles = Vec::new();
            for profile in &scope.profiles {
                profiles.append(&mut read(&mut dictionary, profile.clone())?);
            }
            scope_profiles.push(ScopeProfiles { scope: scope.scope.clone(), profiles });
        }
        resource_profiles.push(ResourceProfiles { resource: resource.resource.clone(), scope_profiles });
    }
    Ok(Export { resource_profiles, dictionary: Some(dictionary) })
}
