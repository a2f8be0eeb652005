//! The form of [`RowOrigin`]s in `block.json` and in catalogs (docs/formats/block.md). Each is a short array, because a catalog has many.

use flamelake_model::TimeRange;
use flamelake_model::row_origin::{LogHash, RowOrigin};
use serde::{Deserialize as _, Deserializer, Serializer};

/// The log or 0, the routes, the start and the exclusive end of the range, and the margin.
type Stored = (u64, u64, i64, i64, i64);

pub(crate) fn serialize<S: Serializer>(origins: &[RowOrigin], serializer: S) -> Result<S::Ok, S::Error> {
    let to_stored = |&RowOrigin { log, routes, range, margin_ms }: &RowOrigin| -> Stored {
        (log.map_or(0, |log| log.0), routes, range.from_ms, range.until_ms, margin_ms)
    };
    serializer.collect_seq(origins.iter().map(to_stored))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<RowOrigin>, D::Error> {
    let from_stored = |&(log, routes, from_ms, until_ms, margin_ms): &Stored| RowOrigin {
        log: (log != 0).then_some(LogHash(log)),
        routes,
        range: TimeRange::half_open(from_ms, until_ms),
        margin_ms,
    };
    Ok(Vec::<Stored>::deserialize(deserializer)?.iter().map(from_stored).collect())
}
