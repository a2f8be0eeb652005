//! Parses times in the query strings and bodies of the plain HTTP routes, and serves `/api/v1/times`.

use std::sync::Arc;

use axum::Json;
use axum::extract::{RawQuery, State};
use flamelake_model::{StatusError, TimestampMs};
use flamelake_rpc::HttpError;
use flamelake_wire::moment::{
    ParsedRange, RangeError, TimeError, TimeZone, find_time_zone, parse_time_to_unix_ms, parse_typed_range,
};

use super::{Params, Routes};

/// How many bytes of a text an error message quotes.
const QUOTED_BYTES_MAX: usize = 80;

/// Parses a time, with UTC as the time zone. `name` is the parameter to mention in the error message.
pub(super) fn parse(name: &str, text: &str, now: TimestampMs) -> Result<TimestampMs, StatusError> {
    parse_time_to_unix_ms(text, now.0).map(TimestampMs).map_err(|cause| refuse(name, text, &cause))
}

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
        "" => routes.api.now().0,
        text => parse("now", text, routes.api.now().0)?,
    };
    let from = params.all("from").next().unwrap_or("now-1h");
    let until = params.all("until").next().unwrap_or("now");
    let range = parse_typed_range(from, until, now.0, &zone).map_err(|RangeError { end, cause }| {
        let (name, text) = end.name_and_text(from, until);
        refuse(name, text, &cause)
    })?;
    Ok(Json(range))
}

fn refuse(name: &str, text: &str, cause: &TimeError) -> StatusError {
    StatusError::invalid_argument(format!("{name} {} {cause}", quote(text)))
}

fn quote(text: &str) -> String {
    format!("{:?}", &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)])
}
