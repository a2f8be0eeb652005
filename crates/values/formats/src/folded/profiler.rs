//! Recognises profilers by the first frame of their folded stacks, if their counts are not the usual samples of CPU time.

use std::borrow::Cow;

use super::{is_comment, split};
use crate::IngestQueryParams;
use crate::text::lines;
use crate::text_type::SuffixProfileType;

/// Python's `profiling.sampling` takes this many samples per second by default.
const PYTHON_RATE: u32 = 1000;
/// tracing-flame counts nanoseconds.
const TRACING_FLAME_RATE: u32 = 1_000_000_000;

/// Completes the parameters of a request with the defaults of the profiler that wrote `text`. Both known profilers measure wall-clock time.
pub(crate) fn apply_profiler_defaults<'a>(text: &str, source: &'a IngestQueryParams) -> Cow<'a, IngestQueryParams> {
    let mut stacks = lines(text).map(|(_, line)| line.trim_start()).filter(|line| !is_comment(line)).filter_map(split);
    let Some(rate) = stacks.next().and_then(|(stack, _)| find_default_rate(stack)) else {
        return Cow::Borrowed(source);
    };
    let mut source = source.clone();
    if source.is_default_rate {
        source.sample_rate = rate;
    }
    if SuffixProfileType::split_suffix(&source.app.app).1.is_none() {
        source.app.app.push_str(".wall");
    }
    Cow::Owned(source)
}

fn find_default_rate(stack: &str) -> Option<u32> {
    let (root, callees) = stack.split_once(';').unwrap_or((stack, ""));
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let ends_in_line = |frame: &str| frame.rsplit_once(':').is_some_and(|(_, line)| is_number(line));
    if root.strip_prefix("tid:").is_some_and(is_number) && callees.split(';').any(ends_in_line) {
        return Some(PYTHON_RATE);
    }
    let thread_id = root.strip_prefix("ThreadId(").and_then(|rest| rest.split_once(')'));
    let is_thread = root == "all-threads" || thread_id.is_some_and(|(id, _)| is_number(id));
    (is_thread && (callees.is_empty() || callees.starts_with(' '))).then_some(TRACING_FLAME_RATE)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use crate::shown::own_costs;
    use crate::tests::{limits, source};
    use crate::{IngestQueryParams, decode_profile_body};

    fn check(text: &'static str, source: &IngestQueryParams, kind: &str, function: &str, nanoseconds: i64) {
        let decoded = decode_profile_body(&Bytes::from(text), "", None, source, limits()).unwrap();
        let costs = own_costs(&decoded.series);
        assert_eq!(costs.get(kind).and_then(|costs| costs.get(function)), Some(&nanoseconds), "{costs:?}");
    }

    const WALL: &str = "wall:wall:nanoseconds";
    const CPU: &str = "process_cpu:cpu:nanoseconds";

    #[test]
    fn a_known_profiler_has_its_own_defaults() {
        let python = "tid:71;shop.py:main:13;shop.py:price:4 20\ntid:71;shop.py:main:13;shop.py:price:5 60\n";
        check(python, &source("s"), WALL, "price", 80_000_000);
        let stated = IngestQueryParams { is_default_rate: false, ..source("s.cpu") };
        check(python, &stated, CPU, "price", 800_000_000);

        let spans = "ThreadId(1)-main 3000\nThreadId(1)-main; shop::price:src/cart.rs:12 4000\n";
        check(spans, &source("s"), WALL, "shop::price", 4000);
        check("all-threads; shop::serve; shop::price 4\n", &source("s"), WALL, "shop::price", 4);
        check("ThreadId(1);price 4\n", &source("s"), CPU, "price", 40_000_000);
        check("tid:71;price 4\n", &source("s"), CPU, "price", 40_000_000);
    }
}
