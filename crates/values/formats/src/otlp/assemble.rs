//! Assembles a request in the newest version of the OTLP schema. The profiles are passed in as raw bytes, because their encoding depends on
//! the schema version of the sender.

use bytes::Bytes;

use super::dictionary::Dictionary;
use super::profile::Profile;
use super::wire::{KeyValue, RawResourceProfiles, Scope, UndecodedExportRequest};

/// A request in the newest OTLP schema.
pub(super) struct Export<'a> {
    pub(super) resources: Vec<ResourceProfiles<'a>>,
    /// The request's shared tables of strings and stacks.
    pub(super) dictionary: Dictionary<'a>,
}

/// The profiles of one resource, which is usually a process.
pub(super) struct ResourceProfiles<'a> {
    pub(super) raw: &'a RawResourceProfiles,
    /// The decoded profiles, or what is wrong with them. An error does not affect the other resources.
    pub(super) scopes: Result<Vec<ScopeProfiles<'a>>, String>,
}

/// The profiles that one profiler has taken of a resource.
pub(super) struct ScopeProfiles<'a> {
    pub(super) scope: Option<&'a Scope>,
    pub(super) profiles: Vec<Profile>,
}

impl Export<'_> {
    pub(super) fn count_refused(&self) -> usize {
        self.resources.iter().filter(|resource| resource.scopes.is_err()).count()
    }
}

impl<'a> ResourceProfiles<'a> {
    pub(super) fn attributes(&self) -> &'a [KeyValue] {
        self.raw.resource.as_ref().map_or(&[], |resource| &resource.attributes)
    }
}

impl<'a> ScopeProfiles<'a> {
    pub(super) fn attributes(&self) -> &'a [KeyValue] {
        self.scope.map_or(&[], |scope| &scope.attributes)
    }
}

/// Converts `raw` to a request in the newest OTLP schema. `read` decodes the bytes of each profile, and may add entries to `dictionary`.
pub(super) fn assemble<'a>(
    raw: &'a UndecodedExportRequest,
    mut dictionary: Dictionary<'a>,
    mut read: impl FnMut(&mut Dictionary<'a>, Bytes) -> Result<Vec<Profile>, String>,
) -> Export<'a> {
    let mut resources = Vec::new();
    for resource in &raw.resource_profiles {
        let scopes = resource.scope_profiles.iter().map(|scope| {
            let mut profiles = Vec::new();
            for profile in &scope.profiles {
                profiles.append(&mut read(&mut dictionary, profile.clone())?);
            }
            Ok(ScopeProfiles { scope: scope.scope.as_ref(), profiles })
        });
        resources.push(ResourceProfiles { raw: resource, scopes: scopes.collect() });
    }
    Export { resources, dictionary }
}
