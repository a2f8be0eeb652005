//! The admin routes: `GET /ring` as HTML or JSON, and `POST /ring/forget`.

mod html;

use axum::extract::{Form, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use flamelake_model::{ErrorCode, HasErrorCode as _};
use flamelake_wire::cluster::{ClusterMemberReport, RemoveClusterMemberRequest, RingReport};
use serde::Deserialize;
use std::collections::BTreeMap;

use crate::error::RingError;
use crate::member::{ClusterRole, MemberId};
use crate::ring::{ForgetMemberOutcome, RingHandle};

/// The content security policy. The page has inline styles and a form, but no scripts.
const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// Describes which data is lost when an operator removes a dead member with `--accept-loss`. It is part of the response to that request.
const LOST: &str = "acknowledged profiles that were only in its write-ahead log, and not yet in blocks, are lost";

/// The ring's routes. Serve them on the admin port only, because `POST /ring/forget` changes the cluster.
pub fn ring_admin_routes(ring: RingHandle) -> Router {
    Router::new().route("/ring", get(show)).route("/ring/forget", post(forget)).with_state(ring)
}

/// Builds the description of all cluster members that `GET /ring?format=json` returns.
pub fn build_ring_report(ring: &RingHandle) -> RingReport {
    let snapshot = ring.snapshot();
    let mut shares: BTreeMap<&MemberId, BTreeMap<String, f64>> = BTreeMap::new();
    let owned = ClusterRole::ALL.map(|role| (role, snapshot.ring_fraction_by_member(role)));
    for (role, members) in &owned {
        for (member, share) in members {
            shares.entry(&member.id).or_default().insert(role.name().to_owned(), *share);
        }
    }
    let members = snapshot.members().iter().map(|seen| {
        let member = &seen.member;
        ClusterMemberReport {
            id: member.id.to_string(),
            roles: member.roles.iter().map(|role| role.name().to_owned()).collect(),
            address: member.address.clone(),
            zone: member.zone.clone(),
            state: member.state.name().to_owned(),
            healthy: seen.healthy,
            sickness: seen.health.sickness.as_ref().map(ToString::to_string),
            relieved_roles: seen.relieved_roles.iter().map(|role| role.name().to_owned()).collect(),
            forget: seen.forget,
            read_only_since_ms: member.read_only_since_ms,
            log_url: member.log_url.clone(),
            incarnation: member.incarnation.to_string(),
            registered_at_ms: member.registered_at_ms,
            started_at_ms: member.incarnation.timestamp_ms(),
            unhealthy_seconds: ring.shared.unhealthy_for(&member.id).map(|time| time.as_secs()),
            tokens: member.tokens.len(),
            shares: shares.remove(&member.id).unwrap_or_default(),
            health: None,
        }
    });
    let now_ms = ring.shared.clock.unix_nanos() / 1_000_000;
    RingReport { epoch: snapshot.member_list_version(), now_ms, members: members.collect() }
}

#[derive(Deserialize)]
struct Format {
    #[serde(default)]
    format: String,
}

async fn show(State(ring): State<RingHandle>, Query(format): Query<Format>, headers: HeaderMap) -> Response {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let json = format.format == "json" || (format.format.is_empty() && accept.starts_with("application/json"));
    if json {
        Json(build_ring_report(&ring)).into_response()
    } else {
        ([(header::CONTENT_SECURITY_POLICY, POLICY)], Html(html::page(&build_ring_report(&ring)))).into_response()
    }
}

async fn forget(
    State(ring): State<RingHandle>,
    headers: HeaderMap,
    Form(form): Form<RemoveClusterMemberRequest>,
) -> Response {
    let outcome = match MemberId::parse(&form.id) {
        Ok(id) => ring.forget_dead_member(&id, form.accept_loss).await,
        Err(message) => return (StatusCode::BAD_REQUEST, message + "\n").into_response(),
    };
    let from_page = headers.get(header::ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"));
    match outcome {
        Ok(_) if from_page => Redirect::to("../ring").into_response(),
        Ok(ForgetMemberOutcome::Removed) => (StatusCode::OK, "removed\n").into_response(),
        Ok(ForgetMemberOutcome::Marked) => (
            StatusCode::ACCEPTED,
            "marked: another ingester will recover the member's log and then remove the member\n",
        )
            .into_response(),
        Ok(ForgetMemberOutcome::RemovedWithItsLog) => {
            (StatusCode::OK, format!("removed {}: {LOST}\n", form.id)).into_response()
        }
        Err(error) => (status(&error), format!("{error}\n")).into_response(),
    }
}

fn status(error: &RingError) -> StatusCode {
    match error.code() {
        ErrorCode::NotFound => StatusCode::NOT_FOUND,
        ErrorCode::FailedPrecondition | ErrorCode::Aborted => StatusCode::CONFLICT,
        ErrorCode::InvalidArgument => StatusCode::BAD_REQUEST,
        ErrorCode::PermissionDenied => StatusCode::FORBIDDEN,
        ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests;
