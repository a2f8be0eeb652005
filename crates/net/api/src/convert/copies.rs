//! Converts the messages by which a profile that is stored twice counts once (docs/design/copies.md).

use flamelake_model::row_origin::{LogHash, RowOrigin};
use flamelake_model::{ProfileId, StatusError, TimeRange};
use flamelake_query_model::copies::{
    CopyFilter, HeadContents, ListedRows, LogEnd, RowSpan, SeriesHash, ServiceHash, SourceRows,
};

use super::bytes16;
use crate::flamelake::query::v1;

/// The bytes of the routes of a service, which follow the four of its hash.
const ROUTE_BYTES: usize = 6;
const SERVICE_BYTES: usize = 4 + ROUTE_BYTES;

impl From<&LogEnd> for v1::LogEnd {
    fn from(end: &LogEnd) -> Self {
        Self { log: end.log.0, segment: end.segment }
    }
}

impl From<&v1::LogEnd> for LogEnd {
    fn from(end: &v1::LogEnd) -> Self {
        Self { log: LogHash(end.log), segment: end.segment }
    }
}

/// Nearly every answer of an ingester has this message, so it is short: the services of one log share their range.
impl From<&HeadContents> for v1::HeadContents {
    fn from(head: &HeadContents) -> Self {
        let mut groups: Vec<(RowOrigin, Vec<u8>)> = Vec::new();
        for (service, origin) in &head.origins {
            let is_alike = |known: &RowOrigin| (known.log, known.margin_ms) == (origin.log, origin.margin_ms);
            let at = groups.iter().position(|(known, _)| is_alike(known)).unwrap_or_else(|| {
                groups.push((*origin, Vec::new()));
                groups.len() - 1
            });
            let (all, services) = &mut groups[at];
            *all = all.join(*origin);
            services.extend(service.0.to_le_bytes());
            services.extend(&origin.routes.to_le_bytes()[..ROUTE_BYTES]);
        }
        let encode = |(all, services): (RowOrigin, Vec<u8>)| v1::head_contents::Origin {
            log: all.log.map(|log| log.0),
            from_ms: all.range.from_ms,
            length_ms: all.range.length_ms(),
            margin_ms: all.margin_ms,
            services: services.into(),
        };
        Self { ends: head.ends.iter().map(Into::into).collect(), origins: groups.into_iter().map(encode).collect() }
    }
}

impl From<v1::HeadContents> for HeadContents {
    fn from(head: v1::HeadContents) -> Self {
        let mut origins = Vec::new();
        for group in &head.origins {
            let log = group.log.map(LogHash);
            let range = TimeRange::half_open(group.from_ms, group.from_ms.saturating_add(group.length_ms));
            for &[a, b, c, d, ref sent_routes @ ..] in group.services.as_chunks::<SERVICE_BYTES>().0 {
                let mut routes = [0; 8];
                routes[..ROUTE_BYTES].copy_from_slice(sent_routes);
                let origin = RowOrigin { log, routes: u64::from_le_bytes(routes), range, margin_ms: group.margin_ms };
                origins.push((ServiceHash(u32::from_le_bytes([a, b, c, d])), origin));
            }
        }
        Self { ends: head.ends.iter().map(Into::into).collect(), origins }
    }
}

impl From<&RowSpan> for v1::RowSpan {
    fn from(&RowSpan { service, series, range }: &RowSpan) -> Self {
        let series = series.map(|series| series.0);
        Self { service: service.0, series, from_ms: range.from_ms, length_ms: range.length_ms() }
    }
}

impl From<&v1::RowSpan> for RowSpan {
    fn from(span: &v1::RowSpan) -> Self {
        let range = TimeRange::half_open(span.from_ms, span.from_ms.saturating_add(span.length_ms));
        Self { service: ServiceHash(span.service), series: span.series.map(SeriesHash), range }
    }
}

pub(super) fn encode_source_rows(sources: &[SourceRows]) -> Vec<v1::SourceRows> {
    let encode_rows = |rows: &ListedRows| v1::source_rows::Rows {
        span: Some((&rows.span).into()),
        ids: rows.ids.iter().flat_map(|id| id.0).collect(),
    };
    let encode = |source: &SourceRows| v1::SourceRows {
        source: source.source.clone(),
        rows: source.rows.iter().map(encode_rows).collect(),
    };
    sources.iter().map(encode).collect()
}

pub(super) fn decode_source_rows(sources: Vec<v1::SourceRows>) -> Result<Vec<SourceRows>, StatusError> {
    let decode_rows = |rows: &v1::source_rows::Rows| -> Result<ListedRows, StatusError> {
        let ids = rows.ids.chunks(16).map(|id| bytes16(id).map(ProfileId)).collect::<Result<_, _>>()?;
        Ok(ListedRows { span: (&rows.span.unwrap_or_default()).into(), ids })
    };
    let decode = |v1::SourceRows { source, rows }| -> Result<SourceRows, StatusError> {
        Ok(SourceRows { source, rows: rows.iter().map(decode_rows).collect::<Result<_, _>>()? })
    };
    sources.into_iter().map(decode).collect()
}

impl From<&CopyFilter> for v1::CopyFilter {
    fn from(filter: &CopyFilter) -> Self {
        let head_ends = filter.head_ends.iter().map(Into::into).collect();
        Self { head_ends, copies: encode_source_rows(&filter.copies) }
    }
}

impl TryFrom<v1::CopyFilter> for CopyFilter {
    type Error = StatusError;

    fn try_from(filter: v1::CopyFilter) -> Result<Self, StatusError> {
        let head_ends = filter.head_ends.iter().map(Into::into).collect();
        Ok(Self { head_ends, copies: decode_source_rows(filter.copies)? })
    }
}
