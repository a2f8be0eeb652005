//! The traits through which the server's roles (distributor, ingester, querier and so on) call each other. The calls stay in memory with
//! `--target=all`, and use gRPC in a cluster.

mod member;
mod ingester;
mod store_gateway;
mod queries;
mod query_executor;
mod query_description;
mod budget;
mod derived;
mod own_code;
mod source_maps;
mod upload_quota;
pub mod broadcast;
pub mod meter;

pub use self::budget::{Budget, CoreConsumer};
pub use self::derived::{BlockThatMayLoseProfiles, DeletedProfiles, ProfileRemovalListener};
pub use self::ingester::{
    AppendRequest, FlushedBlock, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterDiscoveryForDeletes,
    IngesterMembershipSnapshot, IngesterQuery, IngesterQueryApi, ProfileLineage, ProfileToAppend, PushRouter,
    QueryIngesterLocator, StandaloneIngester, UNCONFIRMED_CATALOG_AGE_MAX, WalFlushWatermark,
};
pub use self::member::ClusterMemberClient;
pub use self::own_code::OwnCodeRuleStore;
pub use self::queries::{
    ProfileAbsenceQuery, ProfileQueryRunner, ProfileTotalsQuery, ProfileTotalsReader, QueryPriority,
    SeriesGroupAggregate, StacktraceMerger,
};
pub use self::query_description::QueryDescription;
pub use self::query_executor::{
    ExecutionLimits, QuerierRequest, QueryExecutor, QueryListRequest, RequestOrigin, RequestWork, TenantReadLimits,
};
pub use self::source_maps::{SourceMapLookupResult, SourceMaps};
pub use self::store_gateway::{StoreGatewayApi, StoreGatewayLocator, StoreGatewayQuery};
pub use self::upload_quota::UploadQuota;
