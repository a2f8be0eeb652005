//! Decodes the output of Austin, a Python sampler: folded stacks with a header that states what was measured. Times are in microseconds,
//! memory in bytes.

use flamelake_pprof::DecodeError;

use crate::folded::split;
use crate::frame_table::SourcePosition;
use crate::skipped::SkippedParts;
use crate::stacks::{ROOT, Stacks};
use crate::text::{lines, truncate_for_error};
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams};

const NS_PER_US: i64 = 1000;

/// The meaning of the numbers at the end of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Wall,
    Cpu,
    Memory,
    /// Each line ends in a time, an idle flag and a memory amount, such as `12,0,4096`.
    Full,
}

/// Whether the text begins with Austin's header.
pub(crate) fn is_recognised(text: &str) -> bool {
    lines(text)
        .map(|(_, line)| line)
        .take_while(|line| line.starts_with('#'))
        .any(|line| meta(line, "austin").is_some())
}

/// The value of a header line `# key: value`.
fn meta<'a>(line: &'a str, key: &str) -> Option<&'a str> {
    line.strip_prefix('#')?.trim_start().strip_prefix(key)?.strip_prefix(':').map(str::trim)
}

/// Decodes Austin's output into one series per measured quantity, such as time or memory.
pub(crate) fn series(
    text: &str,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let header_value = |key| lines(text).find_map(|(_, line)| meta(line, key));
    let mode = match header_value("mode").unwrap_or("wall") {
        "wall" => Mode::Wall,
        "cpu" => Mode::Cpu,
        "memory" => Mode::Memory,
        "full" => Mode::Full,
        other => {
            let text =
                format!("unknown Austin mode {:?}: it must be wall, cpu, memory or full", truncate_for_error(other));
            return Err(FormatError::malformed(text));
        }
    };
    let interval_us = header_value("interval").and_then(|interval| interval.parse().ok()).unwrap_or(0_i64);
    let duration_us = header_value("duration").and_then(|duration| duration.parse().ok()).unwrap_or(0_i64);
    let mut skipped = SkippedParts::default();
    let mut freed = 0_usize;
    let new = || Stacks::new(limits, text.len());
    let mut wall = new();
    let mut cpu = new();
    let mut memory = new();
    for (at, line) in lines(text).filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
        let Some((stack, metrics)) = split(line) else {
            skipped.add_line(at);
            continue;
        };
        let Some((time, is_idle, bytes)) = read(mode, metrics) else {
            if text.ends_with(line) {
                skipped.add_line(at);
                continue;
            }
            let metrics = truncate_for_error(metrics);
            return Err(FormatError::malformed(format!(
                "line {at}: invalid Austin profile: {metrics:?} is not a valid measurement for the mode (wall, cpu, memory or full) in its header"
            )));
        };
        add(&mut wall, stack, if mode == Mode::Cpu { 0 } else { time })?;
        add(&mut cpu, stack, if mode == Mode::Wall || is_idle { 0 } else { time })?;
        add(&mut memory, stack, bytes)?;
        freed += usize::from(bytes < 0);
    }
    if freed > 0 {
        skipped.report(format!("{freed} samples of freed memory were left out"));
    }
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let mut series = Vec::new();
    for (kind, stacks, per_value) in [("wall", wall, NS_PER_US), ("cpu", cpu, NS_PER_US), ("alloc_space", memory, 1)] {
        let kind = SuffixProfileType::from_suffix(kind)?;
        let (mut head, _) = kind.head(source, Some(interval_us.saturating_mul(NS_PER_US)));
        if head.duration_nanos == 0 {
            head.duration_nanos = duration_us.max(0).saturating_mul(NS_PER_US);
        }
        let tables = stacks.into_tables(&head, per_value)?;
        series.extend(tables.map(|tables| source.series_from_tables(service, kind.name, &[], tables)));
    }
    Ok(DecodedRequestBody { series, skipped: skipped.messages(), ..DecodedRequestBody::default() })
}

/// Adds a stack. Its first two entries are the process and the thread, and the others have the form `file:function:line`.
fn add(stacks: &mut Stacks, stack: &str, value: i64) -> Result<(), DecodeError> {
    if value <= 0 {
        return Ok(());
    }
    let mut node = ROOT;
    for frame in stack.split(';') {
        let mut parts = frame.rsplitn(3, ':');
        let position = match (parts.next().and_then(|line| line.parse().ok()), parts.next(), parts.next()) {
            (Some(line), Some(function), Some(file)) => SourcePosition { function, file, start_line: 0, line },
            _ => SourcePosition { function: frame, ..SourcePosition::default() },
        };
        let number = stacks.frame_at(position)?;
        node = stacks.child_by_frame_id(node, number)?;
    }
    stacks.add(node, value)
}

/// Parses the metrics of a line into time, idle flag and memory.
fn read(mode: Mode, metrics: &str) -> Option<(i64, bool, i64)> {
    match mode {
        Mode::Wall | Mode::Cpu => Some((metrics.parse().ok()?, false, 0)),
        Mode::Memory => Some((0, false, metrics.parse().ok()?)),
        Mode::Full => {
            let mut parts = metrics.split(',');
            let mut next = || parts.next()?.parse::<i64>().ok();
            let time = next()?;
            let idle = next()?;
            let bytes = next()?;
            Some((time, idle != 0, bytes))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shown::render;
    use crate::tests::{limits, source};

    fn seen(mode: &str, lines: &str) -> String {
        let text = format!("# austin: 3.6.0\n# interval: 100\n# mode: {mode}\n\n{lines}\n# duration: 1500\n");
        assert!(is_recognised(&text));
        series(&text, &source("shop.cpu"), limits())
            .map_or_else(|refused| refused.to_string(), |one| render(&one.series))
    }

    #[test]
    fn the_header_says_what_is_measured() {
        let wall = "shop wall:wall:nanoseconds\n  P1;T1;main a.py:10 300000\n";
        assert_eq!(seen("wall", "P1;T1;a.py:main:10 100\nP1;T1;a.py:main:10 200"), wall);
        let cpu = "shop process_cpu:cpu:nanoseconds\n  P1;T1;main a.py:10 300000\n";
        assert_eq!(seen("cpu", "P1;T1;a.py:main:10 300"), cpu);
        let memory = "shop memory:alloc_space:bytes\n  P1;T1;main a.py:10 4096\n";
        assert_eq!(seen("memory", "P1;T1;a.py:main:10 4096\nP1;T1;a.py:free:11 -4096"), memory);
        let full = "P1;T1;a.py:main:10 300,0,4096\nP1;T1;a.py:wait:12 200,1,0";
        let waits = "shop wall:wall:nanoseconds\n  P1;T1;main a.py:10 300000\n  P1;T1;wait a.py:12 200000\n";
        assert_eq!(seen("full", full), format!("{waits}{cpu}{memory}"));
    }

    #[test]
    fn other_metrics_are_refused() {
        assert!(
            seen("wall", "P1;T1;a.py:main:10 1,0,2")
                .starts_with("line 5: invalid Austin profile: \"1,0,2\" is not a valid measurement")
        );
        assert!(seen("gc", "P1 1").starts_with("unknown Austin mode \"gc\""));
        assert!(!is_recognised("# made by austin: 1\nmain 3\n") && !is_recognised("main 3\n# austin: 3\n"));
    }
}
