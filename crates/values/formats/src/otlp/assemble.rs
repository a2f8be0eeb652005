//! The parts of a request, which come undecoded because layouts differ in them, put together in the newest layout.

use bytes::Bytes;

use super::wire::{Dictionary, Export, Profile, RawExport, ResourceProfiles, ScopeProfiles};

/// The request with each profile as `read` gives it; `read` may add to the dictionary.
pub(super) fn assemble(
    raw: &RawExport,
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
