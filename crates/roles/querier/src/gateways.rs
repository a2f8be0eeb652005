//! Sends a query to the store-gateways that are assigned to its blocks (docs/design/queries.md#choosing-store-gateways). If a store-gateway
//! fails or does not answer, its blocks are requested from other store-gateways.
//!
//! Only one answer is used for each block, so no block is counted twice.

mod traffic;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{ClusterMemberClient, StoreGatewayApi, StoreGatewayLocator, StoreGatewayQuery};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_query_model::query::{PartialAnswer, Query};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use futures::future::{BoxFuture, try_join_all};
use parking_lot::Mutex;
use tracing::{debug, warn};

use self::traffic::GatewayCallStats;
use crate::members::excluded_answer;
use crate::merge::{await_and_charge, merge};

/// The maximum number of store-gateways that are tried for one block.
const GATEWAYS_MAX: usize = 3;
/// A store-gateway is pinged after this time without an answer, and has the same time again to answer the ping.
const PING_AFTER: Duration = Duration::from_millis(500);

/// A client that divides the blocks of a query among the store-gateways. A block usually goes to the store-gateway that the hash ring
/// assigns to it. If that one does not respond, the client tries another.
pub struct ShardedStoreGatewayClient {
    members: Arc<dyn StoreGatewayLocator>,
    partial: bool,
    clock: SharedClock,
    traffic: Mutex<GatewayCallStats>,
}

/// The parts of a query that are the same in the calls to all store-gateways.
struct Request {
    tenant: TenantId,
    query: Query,
    exclude_missing: bool,
    is_background: bool,
    memory: QueryMemoryAccount,
}

/// The blocks that are requested from one store-gateway.
struct Group {
    member: ClusterMemberClient<dyn StoreGatewayApi>,
    blocks: Vec<String>,
    /// The estimated number of rows to read from these blocks. This number is already included in the load that [`GatewayCallStats`] records for the
    /// store-gateway.
    expected_work: u64,
    /// The number of store-gateways among which the blocks were divided, including this one. They are queried concurrently.
    calls: usize,
}

/// The store-gateways that were already tried for some blocks.
#[derive(Clone, Default)]
struct Attempts {
    names: Vec<String>,
    /// Why the most recently tried store-gateway did not provide the answer.
    why: Option<String>,
    /// Whether these blocks are being requested a second time because another store-gateway is slow. That store-gateway is still reading
    /// them.
    is_repeating: bool,
}

impl Attempts {
    fn after(&self, name: &str, why: String) -> Self {
        let names = self.names.iter().cloned().chain([name.to_owned()]).collect();
        Self { names, why: Some(why), is_repeating: self.is_repeating }
    }
}

/// The answers of store-gateways for a set of blocks. Each block is covered either by exactly one answer in `parts`, or by a note in
/// `unanswered`.
#[derive(Default)]
struct Answers {
    parts: Vec<(PartialAnswer, MemoryReservation)>,
    /// One note for each set of blocks that no store-gateway has served.
    unanswered: Vec<String>,
}

/// Why a query is also sent to the next store-gateway while the first one has not answered yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Delay {
    /// The store-gateway does not even answer a ping.
    Silent,
    /// The store-gateway answers pings. Either the query is expensive, or the store-gateway has a problem, for example with the bucket.
    Slow,
}

impl ShardedStoreGatewayClient {
    /// Creates a client that distributes queries over `store_gateways`. If `allows_partial_results` is true, unreachable blocks are
    /// reported in the answer instead of failing the query.
    pub fn new(store_gateways: Arc<dyn StoreGatewayLocator>, allows_partial_results: bool, clock: SharedClock) -> Self {
        let traffic = Mutex::new(GatewayCallStats::new(clock.monotonic()));
        Self { members: store_gateways, partial: allows_partial_results, clock, traffic }
    }

    /// Returns the store-gateways that are left to try for a block, in the order of the ring.
    fn candidates(&self, block: &str, attempts: &Attempts) -> Vec<ClusterMemberClient<dyn StoreGatewayApi>> {
        let untried = self.members.for_block(block).into_iter().filter(|member| !attempts.names.contains(&member.name));
        untried.take(GATEWAYS_MAX.saturating_sub(attempts.names.len())).collect()
    }

    /// Groups blocks by the store-gateway to try next. Also returns the blocks that have no store-gateway left.
    fn groups(&self, blocks: &[String], attempts: &Attempts) -> (Vec<Group>, Vec<String>) {
        let mut groups: BTreeMap<String, Group> = BTreeMap::new();
        let mut left = Vec::new();
        let now = self.clock.monotonic();
        for block in blocks {
            let candidates = self.candidates(block, attempts);
            let Some((member, work)) = self.traffic.lock().assign(block, candidates, now) else {
                left.push(block.clone());
                continue;
            };
            let group = groups.entry(member.name.clone());
            let group = group.or_insert_with(|| Group { member, blocks: Vec::new(), expected_work: 0, calls: 0 });
            group.blocks.push(block.clone());
            group.expected_work += work;
        }
        let calls = groups.len();
        (groups.into_values().map(|group| Group { calls, ..group }).collect(), left)
    }

    /// Queries the store-gateways that are next for these blocks. The future is boxed, because it is recursive.
    fn query_blocks<'a>(
        &'a self,
        request: &'a Request,
        blocks: &'a [String],
        attempts: Attempts,
    ) -> BoxFuture<'a, Result<Answers, StatusError>> {
        Box::pin(async move {
            let (groups, left) = self.groups(blocks, &attempts);
            let mut all = Answers::default();
            if !left.is_empty() {
                let why = attempts.why.as_deref().unwrap_or("no store-gateway is registered in the ring");
                all.unanswered.push(format!("no store-gateway answers for block {}: {why}", left.join(", ")));
            }
            for answers in try_join_all(groups.iter().map(|group| self.query_group(request, group, &attempts))).await? {
                all.parts.extend(answers.parts);
                all.unanswered.extend(answers.unanswered);
            }
            Ok(all)
        })
    }

    /// Requests the blocks of `group` from their store-gateway. If it fails or is slow, other store-gateways are asked too. Returns the
    /// first successful answer and cancels the remaining calls.
    async fn query_group(&self, request: &Request, group: &Group, attempts: &Attempts) -> Result<Answers, StatusError> {
        let name = &group.member.name;
        let mut own = pin!(self.call(request, group));
        let delay = tokio::select! {
            biased;
            answer = own.as_mut() => return match answer {
                Err(error) if is_unavailable(&error) => {
                    self.query_blocks(request, &group.blocks, attempts.after(name, error.message)).await
                }
                answer => answer,
            },
            delay = self.until_delayed(group, attempts) => delay,
        };
        debug!(
            gateway = name,
            ?delay,
            "a store-gateway has not answered yet, so its blocks are also requested from the next one"
        );
        let mut attempts = attempts.after(name, format!("store-gateway {name} does not answer"));
        attempts.is_repeating |= delay == Delay::Slow;
        let mut next = self.query_blocks(request, &group.blocks, attempts);
        let failed = tokio::select! {
            biased;
            answer = own.as_mut() => return match answer {
                Err(error) if is_unavailable(&error) => next.await,
                answer => answer,
            },
            answers = next.as_mut() => match answers {
                Ok(answers) if answers.unanswered.is_empty() => {
                    if delay == Delay::Slow {
                        self.traffic.lock().refund_repeat();
                    }
                    return Ok(answers);
                }
                // A block's file is missing, which no other store-gateway can fix. The querier must plan again.
                Err(error) if error.code == ErrorCode::NotFound => return Err(error),
                failed => failed,
            },
        };
        match own.await {
            Err(error) if is_unavailable(&error) => failed,
            answer => answer,
        }
    }

    /// Queries one store-gateway for the blocks of a group. A failed call contributes no rows.
    async fn call(&self, request: &Request, group: &Group) -> Result<Answers, StatusError> {
        let Group { member, blocks, expected_work, calls } = group;
        let mut query = StoreGatewayQuery {
            tenant: request.tenant.clone(),
            blocks: blocks.clone(),
            query: request.query.clone(),
            exclude_missing: request.exclude_missing,
            is_background: request.is_background,
            memory: request.memory.clone(),
        };
        query.query.limit_whole_sums(|bytes| bytes / *calls);
        let part = await_and_charge(member.api.query(query), &request.memory).await.inspect_err(|error| {
            if is_unavailable(error) {
                warn!(gateway = member.name, %error, "a store-gateway is unavailable, so its blocks are requested from another store-gateway");
            }
        })?;
        self.traffic.lock().record_answer(&member.name, blocks, *expected_work, &part.0.stats);
        Ok(Answers { parts: vec![part], unanswered: Vec::new() })
    }

    /// Waits until the store-gateway of `group` is so slow or unresponsive that other store-gateways should be queried too. It checks this
    /// once a second.
    async fn until_delayed(&self, group: &Group, attempts: &Attempts) -> Delay {
        let name = &group.member.name;
        let attempts = attempts.after(name, String::new());
        loop {
            self.clock.sleep(PING_AFTER).await;
            if group.blocks.iter().any(|block| self.candidates(block, &attempts).is_empty()) {
                continue;
            }
            let mut deadline = self.clock.sleep(PING_AFTER);
            tokio::select! {
                biased;
                () = self.members.ping(name) => {}
                () = deadline.as_mut() => {
                    if self.traffic.lock().record_silence(name, self.clock.monotonic()) {
                        warn!(gateway = name, "a store-gateway (a process that reads stored profiles for queries) does not answer pings, so queries are using other store-gateways instead. Check that it is running and reachable");
                    }
                    return Delay::Silent;
                }
            }
            deadline.await;
            if !attempts.is_repeating && self.traffic.lock().try_repeat(self.clock.monotonic()) {
                return Delay::Slow;
            }
        }
    }
}

fn is_unavailable(error: &StatusError) -> bool {
    error.code == ErrorCode::Unavailable
}

impl std::fmt::Debug for ShardedStoreGatewayClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ShardedStoreGatewayClient")
    }
}

#[async_trait]
impl StoreGatewayApi for ShardedStoreGatewayClient {
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        let StoreGatewayQuery { tenant, mut blocks, query, exclude_missing, is_background, memory } = request;
        // With partial results, the query does not wait for store-gateways to join the ring.
        if !self.partial {
            self.members.wait_until_readable().await;
        }
        // A block that is named twice could go to two store-gateways, and would then count twice.
        blocks.sort_unstable();
        blocks.dedup();
        let request = Request { tenant, query, exclude_missing, is_background, memory };
        let Answers { parts, unanswered } = self.query_blocks(&request, &blocks, Attempts::default()).await?;
        let mut parts: Vec<_> = parts.into_iter().map(|(part, _)| part).collect();
        for note in unanswered {
            if !self.partial {
                return Err(StatusError::unavailable(note));
            }
            parts.push(excluded_answer(&request.query, note));
        }
        merge(&request.query, parts, &request.memory).await
    }
}

#[cfg(test)]
mod tests;
