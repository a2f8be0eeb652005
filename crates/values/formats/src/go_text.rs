//! Decodes Go's text profiles (`?debug=1`) and goroutine dumps (`?debug=2`, or the output of a
//! panic).
//!
//! They get the same names and types as Go's binary profiles. A text profile has a header line and
//! then one record per stack. A record has its values, `@` and its addresses, followed by one line
//! `# address function+offset file:line` per frame.

mod dump;
mod labels;

use flamelake_model::{is_gauge_profile_type, label_name};
use flamelake_pprof::{DecodeError, ProfileHeader};

use crate::frame_table::SourcePosition;
use crate::rows::Rows;
use crate::skipped::SkippedParts;
use crate::text::lines;
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams, heap_samples};

/// The kind of a Go text profile, according to its header line.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind<'a> {
    /// A profile that counts goroutines, threads, or objects that the program defines. Holds the
    /// profile's name.
    Count(&'a str),
    /// A heap profile, with its sampling rate in bytes.
    Heap(i64),
    /// A contention profile, with its name: `mutex` or `block`.
    Contention(&'static str),
}

impl<'a> Kind<'a> {
    fn of(text: &'a str) -> Option<Self> {
        let (_, line) = content(text).next()?;
        if let Some((_, twice_the_rate)) =
            line.strip_prefix("heap profile:").and_then(|rest| rest.split_once("@ heap/"))
        {
            return twice_the_rate.parse::<i64>().ok().map(|twice| Self::Heap(twice / 2));
        }
        match line {
            "--- mutex:" => Some(Self::Contention("mutex")),
            "--- contention:" => Some(Self::Contention("block")),
            _ => {
                let (name, total) = line.split_once(" profile: total ")?;
                (total.parse::<u64>().is_ok() && !name.contains([' ', ';'])).then_some(Self::Count(name))
            }
        }
    }

    /// Returns the value of `__name__` and the profile's header for this kind.
    fn naming(self) -> (&'a str, ProfileHeader) {
        let pair = |kind: &str, unit: &str| (kind.to_owned(), unit.to_owned());
        let head = |sample_types: Vec<(String, String)>| ProfileHeader {
            period_type: sample_types[0].clone(),
            period: 1,
            sample_types,
            ..ProfileHeader::default()
        };
        match self {
            Self::Count("goroutine") => ("goroutines", head(vec![pair("goroutine", "count")])),
            Self::Count(name) => (name, head(vec![pair(name, "count")])),
            Self::Heap(rate) => ("memory", heap_samples::head(rate, true)),
            Self::Contention(name) => (name, head(vec![pair("contentions", "count"), pair("delay", "nanoseconds")])),
        }
    }

    /// Parses the values before the `@` of a record. Go has already scaled the values of mutex
    /// profiles by their sampling period.
    fn values(self, text: &str, cycles_per_second: f64) -> Option<Vec<i64>> {
        match self {
            Self::Count(_) => Some(vec![text.trim().parse().ok()?]),
            Self::Heap(rate) => heap_samples::parse(text, rate).map(|(values, _)| values.to_vec()),
            Self::Contention(_) => {
                let (cycles, count) = text.trim().split_once(char::is_whitespace)?;
                let delay = cycles.parse::<i64>().ok()? as f64 / (cycles_per_second / 1e9);
                Some(vec![count.trim().parse().ok()?, delay as i64])
            }
        }
    }
}

/// Iterates over the numbered lines, skipping empty lines and Markdown code fences.
fn content(text: &str) -> impl Iterator<Item = (usize, &str)> {
    lines(text).map(|(at, line)| (at, line.trim())).filter(|(_, line)| !line.is_empty() && !line.starts_with("```"))
}

/// Whether the text is a Go text profile or contains a goroutine dump.
pub(crate) fn is_recognised(text: &str) -> bool {
    Kind::of(text).is_some() || dump::is_recognised(text)
}

/// Decodes a Go text profile or goroutine dump into one series.
pub(crate) fn series(
    text: &str,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let mut rows = Rows::new(limits);
    let mut skipped = SkippedParts::default();
    let kind = match Kind::of(text) {
        Some(kind) => read_records(text, kind, &mut rows, &mut skipped).map(|()| kind)?,
        None => dump::read(text, &mut rows, &mut skipped).map(|()| Kind::Count("goroutine"))?,
    };
    let (name, head) = kind.naming();
    // A custom profile may be named after a package path, so replace everything except letters and
    // digits.
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let is_cumulative = !matches!(kind, Kind::Count(_));
    let duration_nanos = if is_cumulative { 0 } else { source.duration_ns() };
    let tables = rows.finish(&ProfileHeader { time_nanos: source.from_ns, duration_nanos, ..head })?;
    let labels: &[_] = if is_cumulative {
        &[(label_name::CONVERT_TO_DELTAS_LABEL, "true")]
    } else if is_gauge_profile_type(&format!(":{name}")) {
        &[]
    } else {
        &[(label_name::GAUGE_SAMPLE_TYPES_LABEL, "*")]
    };
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let is_empty = tables.sample_count() == 0;
    let series =
        vec![source.series_from_tables(service, &name, if is_empty && is_cumulative { &[] } else { labels }, tables)];
    let (series, idle) = if is_empty { (Vec::new(), series) } else { (series, Vec::new()) };
    Ok(DecodedRequestBody { series, idle, skipped: skipped.messages(), ..DecodedRequestBody::default() })
}

fn read_records(text: &str, kind: Kind<'_>, rows: &mut Rows, skipped: &mut SkippedParts) -> Result<(), FormatError> {
    let mut lines = content(text).skip(1).take_while(|(_, line)| *line != "# runtime.MemStats").peekable();
    let mut cycles_per_second = None;
    while let Some((at, line)) = lines.next() {
        if let Some(cycles) = line.strip_prefix("cycles/second=") {
            cycles_per_second = cycles.parse::<u64>().ok().filter(|cycles| *cycles > 0);
        }
        if Kind::of(line).is_some() {
            skipped
                .report(format!("another profile begins in line {at} and was left out: send each profile separately"));
            break;
        }
        if line.starts_with(['#', 'c', 's']) && (line.starts_with('#') || line.contains('=')) {
            continue;
        }
        if matches!(kind, Kind::Contention(_)) && cycles_per_second.is_none() {
            return Err(FormatError::malformed("invalid Go text profile: it has no valid `cycles/second` line"));
        }
        let record = line.split_once('@').and_then(|(values, addresses)| {
            Some((kind.values(values, cycles_per_second.unwrap_or(1) as f64)?, addresses))
        });
        let Some((values, addresses)) = record else {
            skipped.add_line(at);
            continue;
        };
        let mut stack = Vec::new();
        let mut own_labels = Vec::new();
        while let Some((_, line)) = lines.next_if(|(_, line)| line.starts_with('#')) {
            let line = line[1..].trim_start();
            match line.strip_prefix("labels:") {
                Some(list) => own_labels = labels::read(list, rows)?,
                None => stack.extend(frame(line, rows)?),
            }
        }
        if stack.is_empty() {
            for address in addresses.split_whitespace() {
                stack.extend(frame(address, rows)?);
            }
        }
        rows.add(stack, own_labels, &values)?;
    }
    Ok(())
}

/// Parses and interns a frame of the form `address function+offset file:line`. Only the address is
/// required.
fn frame(line: &str, rows: &mut Rows) -> Result<Option<u32>, DecodeError> {
    let (address, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    // Skip lines that are not frames. This includes the address 0, which is the only entry in the stack of a thread that the Go runtime
    // started.
    if !address.starts_with("0x") || address == "0x0" {
        return Ok(None);
    }
    let rest = rest.trim_start();
    let (function, place) = match rest.split_once("+0x") {
        Some((function, rest)) => (function, rest.trim_start_matches(|c: char| c.is_ascii_hexdigit())),
        None => rest.split_once(char::is_whitespace).unwrap_or((rest, "")),
    };
    let (file, line) = place.trim().rsplit_once(':').unwrap_or_default();
    let function = &if function.is_empty() { address } else { function }.replace(dump::TYPE_ARGUMENTS, "");
    rows.frames
        .intern_position(SourcePosition { function, file, start_line: 0, line: line.parse().unwrap_or(0) })
        .map(Some)
}

#[cfg(test)]
mod tests;
