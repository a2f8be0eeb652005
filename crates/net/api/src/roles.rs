//! The traits through which the server's roles (distributor, ingester, querier and so on) call each other. The calls stay in memory with
//! `--target=all`, and use gRPC in a cluster.

mod member;
mod ingester;
mod store_gateway;
mod queries;
mod derived;
mod own_code;
mod source_maps;
pub mod inquiry;
pub mod meter;

pub use self::derived::{BlockUnderRemoval, DerivedDataStore};
pub use self::ingester::{
    AppendFrame, AppendRequest, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi,
    IngesterSet, IngestersForDeletes, IngestersForPushes, IngestersForQueries, LogWatermark, SingleIngester,
};
pub use self::member::ClusterMemberHandle;
pub use self::own_code::OwnCodeCorrections;
pub use self::queries::{
    EmptyRangeQuery, GroupTotal, ProfileQueryRunner, QueryPriority, StacktraceMerger, WindowQuery, WindowTotalsReader,
};
pub use self::source_maps::{SourceMapLookup, SourceMaps};
pub use self::store_gateway::{StoreGatewayApi, StoreGatewayQuery, StoreGateways};
