//! Routes a query within a cluster: to all ingesters, and to the store-gateways that own the planned blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{
    IngesterQuery, IngesterQueryApi, Member, StoreGatewayApi, StoreGatewayQuery, StoreGateways,
};
use flamelake_model::query::{PartialAnswer, PartialQuery, PartialResult, QueryStats};
use flamelake_model::{ErrorCode, StatusError};
use futures::future::join_all;

use crate::failover::{FailoverDeadline, query_with_retry};
use crate::merge::{charged, gather, merge};

/// The maximum number of store-gateways that are tried for one block.
const GATEWAYS_MAX: usize = 3;

/// A snapshot of the ingesters. Any of them may hold rows of any series, so a query needs an answer from each.
#[derive(Debug)]
pub(crate) struct AllIngesters {
    pub(crate) members: Vec<Member<dyn IngesterQueryApi>>,
    /// If true, an unreachable ingester is reported in the answer instead of failing the query.
    pub(crate) partial: bool,
    /// How to handle ingesters that do not answer. With `None`, the query fails after one retry and names the ingester.
    pub(crate) failover: Option<FailoverDeadline>,
}

impl AllIngesters {
    pub(crate) async fn query(&self, request: &IngesterQuery) -> Result<PartialAnswer, StatusError> {
        if self.members.is_empty() {
            return Err(StatusError::unavailable("no ingester is known: the answer would be incomplete"));
        }
        let parts = gather(self.members.iter().map(|member| async move {
            let answer = match &self.failover {
                Some(failover) => failover.query(member, request).await,
                None => query_with_retry(member, request).await,
            };
            match answer {
                Err(error) if self.partial && error.code == ErrorCode::Unavailable => {
                    Ok(excluded_part(&request.query, error.message))
                }
                answer => answer,
            }
        }))
        .await?;
        merge(&request.query, parts).await
    }
}

/// Builds an empty partial answer that reports what is missing.
fn excluded_part(query: &PartialQuery, note: String) -> PartialAnswer {
    let stats = QueryStats { set_aside: vec![note], ..QueryStats::default() };
    PartialAnswer { result: PartialResult::empty(query), stats }
}

/// Sends the query for each block to the store-gateway that owns it. If the owner is unreachable, it tries the next one.
pub struct ShardedGateways {
    members: Arc<dyn StoreGateways>,
    partial: bool,
}

impl ShardedGateways {
    /// Routes over the store-gateways of a ring. If `partial` is true, unreachable blocks are reported in the answer instead of failing the
    /// query.
    pub fn new(members: Arc<dyn StoreGateways>, partial: bool) -> Self {
        Self { members, partial }
    }

    /// Groups blocks by the store-gateway to try after `tried` failed attempts. Also returns the blocks that have no store-gateway left.
    fn groups(&self, blocks: Vec<String>, tried: usize) -> (Vec<Group>, Vec<String>) {
        let mut groups: BTreeMap<String, Group> = BTreeMap::new();
        let mut left = Vec::new();
        for block in blocks {
            let Some(member) = self.members.for_block(&block).into_iter().take(GATEWAYS_MAX).nth(tried) else {
                left.push(block);
                continue;
            };
            let group = groups.entry(member.name.clone());
            group.or_insert_with(|| Group { member, blocks: Vec::new() }).blocks.push(block);
        }
        (groups.into_values().collect(), left)
    }

    /// Handles blocks that no store-gateway has served: an empty partial answer if partial results are enabled, otherwise an error.
    fn unanswered(&self, query: &PartialQuery, blocks: &[String], why: &str) -> Result<PartialAnswer, StatusError> {
        let note = format!("no store-gateway answers for block {}: {why}", blocks.join(", "));
        if self.partial { Ok(excluded_part(query, note)) } else { Err(StatusError::unavailable(note)) }
    }
}

impl std::fmt::Debug for ShardedGateways {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ShardedGateways")
    }
}

/// The blocks that are requested from one store-gateway.
struct Group {
    member: Member<dyn StoreGatewayApi>,
    blocks: Vec<String>,
}

#[async_trait]
impl StoreGatewayApi for ShardedGateways {
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        let StoreGatewayQuery { tenant, mut blocks, query, set_missing_aside } = request;
        // With partial results, a query waits for no member.
        if !self.partial {
            self.members.until_readable().await;
        }
        let mut parts = Vec::new();
        let mut tried = 0;
        let mut why = "none is a member".to_owned();
        while !blocks.is_empty() {
            let (groups, left) = self.groups(std::mem::take(&mut blocks), tried);
            if !left.is_empty() {
                parts.push(self.unanswered(&query, &left, &why)?);
            }
            let (tenant, query) = (&tenant, &query);
            let calls = groups.iter().map(|Group { member, blocks }| {
                let (tenant, query, blocks) = (tenant.clone(), query.clone(), blocks.clone());
                charged(member.api.query(StoreGatewayQuery { tenant, blocks, query, set_missing_aside }))
            });
            let answers = join_all(calls).await;
            for (group, answer) in groups.into_iter().zip(answers) {
                match answer {
                    Ok((part, _)) => parts.push(part),
                    // A failed call contributes no rows, so retrying all its blocks cannot count anything twice.
                    Err(error) if error.code == ErrorCode::Unavailable => {
                        tracing::warn!(gateway = group.member.name, %error, "a store-gateway is passed over");
                        why = error.message;
                        blocks.extend(group.blocks);
                    }
                    Err(error) => return Err(error),
                }
            }
            tried += 1;
        }
        merge(&query, parts).await
    }
}

#[cfg(test)]
mod tests;
