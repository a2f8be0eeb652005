//! A table of all methods of the public API. `rpc` uses it to respond to the methods that no role has registered.

/// One RPC method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RpcMethod {
    /// The full name of the service, such as `querier.v1.QuerierService`.
    pub service: &'static str,
    /// The name of the method, such as `LabelNames`.
    pub name: &'static str,
    /// The HTTP path, such as `/querier.v1.QuerierService/LabelNames`.
    pub path: &'static str,
    /// True if the method is marked `NO_SIDE_EFFECTS`, which lets Connect clients call it with GET.
    pub no_side_effects: bool,
}

include!(concat!(env!("OUT_DIR"), "/methods.rs"));
