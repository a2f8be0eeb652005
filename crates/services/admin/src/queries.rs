//! The routes at which an operator lists and cancels the queries of the whole cluster. Each querier keeps its own queries in memory, so
//! both routes send a request to all queriers.

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use flamelake_api::roles::QueryListRequest;
use flamelake_api::roles::broadcast::{ClusterBroadcastTopic, ClusterBroadcaster, MemberResponse};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_rpc::HttpError;
use flamelake_wire::queries::{ListedQuery, QueryList, QueryListParameters};

type Members = State<Arc<dyn ClusterBroadcaster>>;

/// Returns the routes that list and cancel queries.
pub fn query_list_routes(members: Arc<dyn ClusterBroadcaster>) -> Router {
    Router::new()
        .route("/api/v1/admin/queries", get(list))
        .route("/api/v1/admin/queries/{id}/cancel", post(cancel))
        .with_state(members)
}

async fn list(
    State(members): Members,
    Query(params): Query<QueryListParameters>,
) -> Result<Json<QueryList>, HttpError> {
    let tenant = params.tenant.filter(|name| !name.is_empty()).map(|name| TenantId::parse(&name)).transpose();
    let tenant = tenant.map_err(|error| StatusError::invalid_argument(error.to_string()))?;
    let mut list = ask_queriers(&members, QueryListRequest::List(tenant.map(|tenant| tenant.to_string()))).await;
    list.queries.sort_by_key(|query| match query.has_ended() {
        false => (false, query.started_at_ms),
        true => (true, -query.started_at_ms),
    });
    Ok(Json(list))
}

async fn cancel(State(members): Members, Path(id): Path<String>) -> Result<Json<ListedQuery>, HttpError> {
    let id = id.trim().to_ascii_lowercase();
    let QueryList { mut queries, unanswered } = ask_queriers(&members, QueryListRequest::Cancel(id.clone())).await;
    let error = match queries.pop() {
        Some(query) if !query.has_ended() => return Ok(Json(query)),
        Some(query) => {
            StatusError::new(ErrorCode::NotFound, format!("the query {id} has already ended ({})", query.state))
        }
        None if unanswered.is_empty() => {
            StatusError::new(ErrorCode::NotFound, format!("no running query has the id {id:?}: it may have ended"))
        }
        None => StatusError::unavailable(format!(
            "the query {id:?} was not found, but it may run on a querier that has not answered: {}",
            unanswered.join("; ")
        )),
    };
    Err(error.into())
}

async fn ask_queriers(members: &Arc<dyn ClusterBroadcaster>, request: QueryListRequest) -> QueryList {
    let mut list = QueryList::default();
    let responses = members.broadcast::<Vec<ListedQuery>>(ClusterBroadcastTopic::Queries, &request).await;
    for MemberResponse { member, result } in responses {
        match result {
            Ok(own) => {
                list.queries.extend(own.into_iter().map(|query| ListedQuery { querier: member.clone(), ..query }))
            }
            Err(error) => list.unanswered.push(format!("{member}: {}", error.message)),
        }
    }
    list
}
