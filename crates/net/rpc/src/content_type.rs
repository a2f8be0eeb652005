//! The content types that RPC paths accept, and the protocol that each one selects (docs/compatibility/wire.md#request-types).

use http::{HeaderMap, header};

/// The `Accept-Post` header of a 415 response: every type that [`ContentType::parse`] accepts, sorted.
pub(crate) const ACCEPT_POST: &str = "application/grpc, application/grpc+json, application/grpc+json; charset=utf-8, \
    application/grpc+proto, application/grpc-web, application/grpc-web+json, application/grpc-web+json; charset=utf-8, \
    application/grpc-web+proto, application/json, application/json; charset=utf-8, application/proto";

/// The three RPC protocols that a port serves: Connect, gRPC and gRPC-Web.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Connect,
    Grpc,
    GrpcWeb,
}

/// A content type that RPC paths accept. Clients may spell it in several ways; the response always uses the spelling in `canonical`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ContentType {
    pub(crate) protocol: Protocol,
    pub(crate) canonical: &'static str,
    /// The spelling of the content type that the `connectrpc` library recognises.
    pub(crate) engine: &'static str,
}

impl ContentType {
    /// Parses the `Content-Type` header of an RPC request. Returns `None` if it is missing or unsupported, and the request must then get
    /// status 415. The only accepted parameter is `charset=utf-8` on JSON types.
    pub(crate) fn parse(headers: &HeaderMap) -> Option<Self> {
        let text = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
        let (base, parameter) = text.split_once(';').map_or((text, None), |(base, rest)| (base, Some(rest.trim())));
        let base = base.trim().to_ascii_lowercase();
        let utf8 = parameter.map(is_utf8_charset);
        let (protocol, plain, with_charset) = match (base.as_str(), utf8) {
            (_, Some(false)) => return None,
            ("application/json", _) => (Protocol::Connect, "application/json", "application/json; charset=utf-8"),
            ("application/grpc+json", _) => {
                (Protocol::Grpc, "application/grpc+json", "application/grpc+json; charset=utf-8")
            }
            ("application/grpc-web+json", _) => {
                (Protocol::GrpcWeb, "application/grpc-web+json", "application/grpc-web+json; charset=utf-8")
            }
            (_, Some(true)) => return None,
            ("application/proto", None) => (Protocol::Connect, "application/proto", ""),
            ("application/grpc", None) => (Protocol::Grpc, "application/grpc", ""),
            ("application/grpc+proto", None) => (Protocol::Grpc, "application/grpc+proto", ""),
            ("application/grpc-web", None) => (Protocol::GrpcWeb, "application/grpc-web", ""),
            ("application/grpc-web+proto", None) => (Protocol::GrpcWeb, "application/grpc-web+proto", ""),
            _ => return None,
        };
        let canonical = if utf8.is_some() { with_charset } else { plain };
        Some(Self { protocol, canonical, engine: canonical })
    }

    /// Like [`ContentType::parse`], but also accepts the names that OTLP over HTTP uses for protobuf.
    pub(crate) fn parse_otlp(headers: &HeaderMap) -> Option<Self> {
        let text = headers.get(header::CONTENT_TYPE)?.to_str().ok()?.trim();
        let names = ["application/x-protobuf", "application/protobuf"];
        match names.into_iter().find(|name| text.eq_ignore_ascii_case(name)) {
            Some(canonical) => Some(Self { protocol: Protocol::Connect, canonical, engine: "application/proto" }),
            None => Self::parse(headers),
        }
    }
}

fn is_utf8_charset(parameter: &str) -> bool {
    let (name, value) = parameter.split_once('=').unwrap_or_default();
    name.trim().eq_ignore_ascii_case("charset") && value.trim().trim_matches('"').eq_ignore_ascii_case("utf-8")
}
