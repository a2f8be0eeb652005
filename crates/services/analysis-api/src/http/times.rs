//! `GET /api/v1/times` reads a time range that a person has typed.

use std::sync::Arc;

use axum::Json;
use axum::extract::{RawQuery, State};
use flamelake_model::StatusError;
use flamelake_query_frontend::http::Params;
use flamelake_query_frontend::http::time::{parse, quote, refuse};
use flamelake_rpc::HttpError;
use flamelake_wire::moment::{ParsedRange, RangeError, TimeZone, find_time_zone, parse_typed_range};

use super::Routes;

/// Reads a range as a person in some time zone has typed it, so that clients need no grammar of their own.
pub(super) async fn read_typed_range(
    State(routes): State<Arc<Routes>>,
    RawQuery(query): RawQuery,
) -> Result<Json<ParsedRange>, HttpError> {
    let params = Params::new(query);
    let zone = match params.get("zone") {
        "" => TimeZone::UTC,
        name => find_time_zone(name).ok_or_else(|| {
            let name = quote(name);
            StatusError::invalid_argument(format!("zone {name} is unknown: use UTC or a name such as Europe/Berlin"))
        })?,
    };
    let now = match params.get("now") {
        "" => routes.api.frontend.now().0,
        text => parse("now", text, routes.api.frontend.now().0)?,
    };
    let from = params.all("from").next().unwrap_or("now-1h");
    let until = params.all("until").next().unwrap_or("now");
    let range = parse_typed_range(from, until, now.0, &zone).map_err(|RangeError { end, cause }| {
        let (name, text) = end.name_and_text(from, until);
        refuse(name, text, &cause)
    })?;
    Ok(Json(range))
}
