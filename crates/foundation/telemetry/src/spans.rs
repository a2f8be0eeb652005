//! Propagates the server's own traces between processes in W3C trace context headers, and gets a span's ids for exemplars.
//!
//! Exported spans are `tracing` spans with the target [`EXPORTED_SPAN_TARGET`] and the level TRACE. If `tracing.otlp-endpoint` is empty,
//! that target is disabled. Creating such a span then costs one comparison and produces no output.

use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator as _};
use opentelemetry::trace::TraceContextExt as _;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// The `tracing` target that marks a span for export to the trace collector. Crates that cannot depend on this constant use the same string
/// literal.
pub const EXPORTED_SPAN_TARGET: &str = "flamelake::span";

const TRACEPARENT: &str = "traceparent";
const TRACESTATE: &str = "tracestate";

/// The ids of a span and its trace, in hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceIds {
    /// The trace id.
    pub trace: String,
    /// The span id.
    pub span: String,
}

/// Makes a new span the child of the span in the request's trace headers, if they name a valid one.
pub fn continue_trace_from_headers<'a>(span: &Span, get_header: impl Fn(&str) -> Option<&'a str>) {
    if span.is_disabled() {
        return;
    }
    let own = |name| get_header(name).map(str::to_owned);
    let headers = Headers { traceparent: own(TRACEPARENT), tracestate: own(TRACESTATE) };
    let parent = TraceContextPropagator::new().extract(&headers);
    if parent.span().span_context().is_valid() {
        // This fails only for a span that has already started, and this span is new.
        let _ = span.set_parent(parent);
    }
}

/// Calls `set_header` with each header that lets another process continue the current trace. Does nothing if there is no current span.
pub fn inject_trace_headers(set_header: impl FnMut(&str, String)) {
    let span = Span::current();
    if !span.is_disabled() {
        TraceContextPropagator::new().inject_context(&span.context(), &mut Setter(set_header));
    }
}

/// The ids of a span, or `None` if it is not exported.
pub fn ids_of_span_if_sampled(span: &Span) -> Option<TraceIds> {
    if span.is_disabled() {
        return None;
    }
    let context = span.context();
    let ids = context.span().span_context().clone();
    ids.is_sampled().then(|| TraceIds { trace: ids.trace_id().to_string(), span: ids.span_id().to_string() })
}

/// The two headers of the W3C trace context.
struct Headers {
    traceparent: Option<String>,
    tracestate: Option<String>,
}

impl Extractor for Headers {
    fn get(&self, key: &str) -> Option<&str> {
        match key {
            TRACEPARENT => self.traceparent.as_deref(),
            TRACESTATE => self.tracestate.as_deref(),
            _ => None,
        }
    }

    fn keys(&self) -> Vec<&str> {
        vec![TRACEPARENT, TRACESTATE]
    }
}

struct Setter<F>(F);

impl<F: FnMut(&str, String)> Injector for Setter<F> {
    fn set(&mut self, key: &str, value: String) {
        (self.0)(key, value);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use opentelemetry::trace::TracerProvider as _;
    use opentelemetry_sdk::trace::SdkTracerProvider;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn with_tracer(act: impl FnOnce()) {
        let provider = SdkTracerProvider::builder().build();
        let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("test"));
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), act);
    }

    fn sent() -> HashMap<String, String> {
        let mut sent = HashMap::new();
        inject_trace_headers(|name, value| {
            sent.insert(name.to_owned(), value);
        });
        sent
    }

    #[test]
    fn a_trace_goes_on_over_headers() {
        with_tracer(|| {
            let span = tracing::trace_span!(target: EXPORTED_SPAN_TARGET, "request");
            continue_trace_from_headers(&span, |name| (name == "traceparent").then_some(PARENT));
            let ids = ids_of_span_if_sampled(&span).unwrap();
            assert_eq!(ids.trace, "0af7651916cd43dd8448eb211c80319c");
            assert_ne!(ids.span, "b7ad6b7169203331");
            let headers = span.in_scope(sent);
            assert_eq!(headers["traceparent"], format!("00-{}-{}-01", ids.trace, ids.span));
        });
    }

    #[test]
    fn nonsense_begins_a_trace_of_its_own_and_an_unsampled_one_is_no_exemplar() {
        with_tracer(|| {
            let span = tracing::trace_span!(target: EXPORTED_SPAN_TARGET, "request");
            continue_trace_from_headers(&span, |_| Some("nonsense"));
            assert_eq!(ids_of_span_if_sampled(&span).unwrap().trace.len(), 32);
            let span = tracing::trace_span!(target: EXPORTED_SPAN_TARGET, "request");
            continue_trace_from_headers(&span, |name| {
                (name == "traceparent").then_some("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00")
            });
            assert_eq!(ids_of_span_if_sampled(&span), None);
        });
    }

    #[test]
    fn without_traces_there_is_nothing() {
        let span = tracing::trace_span!(target: EXPORTED_SPAN_TARGET, "request");
        continue_trace_from_headers(&span, |_| Some(PARENT));
        assert_eq!((ids_of_span_if_sampled(&span), span.in_scope(sent)), (None, HashMap::new()));
    }
}
