//! Information about the service itself: its feature flags and its API version.

use flamelake_api::capabilities::v1 as capabilities;
use flamelake_api::version::v1 as version;
use flamelake_rpc::{MethodIdempotence, RpcRouter};

/// Version of the query API (docs/compatibility/wire.md#version-and-feature-flags).
const QUERIER_API: u64 = 1;

/// Returns every feature flag that clients know as `(name, is_enabled, description)`, sorted by name
/// (docs/compatibility/wire.md#version-and-feature-flags).
fn flags(has_rules: bool) -> [(&'static str, bool, &'static str); 4] {
    [
        ("pyroscopeRuler", has_rules, "Recording rules are kept and evaluated"),
        ("pyroscopeRulerFunctions", has_rules, "Recording rules can select a function"),
        ("utf8LabelNames", true, "Label names may be any UTF-8 text"),
        ("v2StorageLayer", true, "Heatmaps, exemplars and queries by trace or span are answered"),
    ]
}

/// Returns the public RPC routes that report the feature flags and the API version. `has_rules` says whether recording rules are enabled.
pub(crate) fn rpc(has_rules: bool) -> RpcRouter {
    RpcRouter::new()
        .with_tenantless_method(
            "/capabilities.v1.FeatureFlagsService/GetFeatureFlags",
            MethodIdempotence::Yes,
            move |_, _: capabilities::GetFeatureFlagsRequest| async move { Ok(feature_flags(has_rules)) },
        )
        .with_tenantless_method(
            "/version.v1.Version/Version",
            MethodIdempotence::Yes,
            |_, _: version::VersionRequest| async { Ok(version::VersionResponse { querier_api: QUERIER_API }) },
        )
}

fn feature_flags(has_rules: bool) -> capabilities::GetFeatureFlagsResponse {
    let flag = |(name, enabled, description): (&str, bool, &str)| capabilities::FeatureFlag {
        name: name.to_owned(),
        enabled,
        description: Some(description.to_owned()),
        documentation_url: None,
    };
    capabilities::GetFeatureFlagsResponse { feature_flags: flags(has_rules).map(flag).to_vec() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_sorted() {
        assert!(flags(false).is_sorted());
        let on = |has_rules: bool| flags(has_rules).iter().filter(|(_, on, _)| *on).count();
        assert_eq!((on(false), on(true)), (2, 4));
    }
}
