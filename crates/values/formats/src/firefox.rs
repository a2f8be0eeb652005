//! Decodes the processed format of the Firefox Profiler, which the profiler saves and samply
//! writes.
//!
//! Each sample contributes its weight times the interval as wall-clock time. It also contributes
//! the CPU time that its thread used since the previous sample. Threads with the same name are
//! merged into one series per profile type.

mod file;
mod stack_reader;

use std::collections::HashMap;
use std::fmt;

use flamelake_pprof::DecodeError;

use self::file::{File, Samples, Thread};
use self::stack_reader::StackReader;
use crate::json::{self, Rounder};
use crate::series::SeriesList;
use crate::stacks::Stacks;
use crate::text::truncate_for_error;
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams};

/// A JSON file is refused if it is more than this many times as large as the size limit of a decoded profile.
const BODY_PER_PROFILE_MAX: usize = 16;
/// Maximum number of distinct thread names. Further threads are grouped as `other threads`.
const NAMES_MAX: usize = 1000;
const NS_PER_MS: f64 = 1e6;
/// The [profile types](SuffixProfileType::from_suffix) that a thread in a Firefox profile can provide. They are named like the suffix of an
/// application name, such as `cpu` in `app.cpu`.
const KINDS: [&str; 6] = ["wall", "cpu", "bytes", "inuse_space", "alloc_space", "alloc_objects"];

/// One measured quantity of a thread, such as CPU time: a value and a stack for each sample.
struct Measurement<'a> {
    stacks: &'a [f64],
    /// The value of each sample. If empty, each sample counts as 1.
    values: &'a [f64],
    /// The factor that converts a value to nanoseconds or bytes.
    factor: f64,
}

/// Decodes a processed Firefox profile into one series per thread name and profile type.
pub(crate) fn series(
    body: &[u8],
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    if body.len() / BODY_PER_PROFILE_MAX > limits.bytes_max {
        return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
    }
    let text = json::text(body);
    let file: File<'_> = serde_json::from_str(&text).map_err(not_firefox)?;
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let (start_ns, end_ns) = file.span_ns();
    let (time_nanos, duration_nanos) = source.start_and_duration(start_ns, end_ns);
    let mut series = SeriesList::new(limits);
    let mut negative = 0_usize;
    for (name, threads) in group_by_name(&file.threads) {
        for suffix in KINDS {
            let mut stacks = Stacks::new(limits, 0);
            let mut rounder = Rounder::default();
            let mut reader = StackReader::new(&file);
            for thread in &threads {
                reader.switch_to(thread, &mut stacks);
                for Measurement { stacks: ids, values, factor } in measurements(&file, thread, suffix)? {
                    for (at, id) in ids.iter().enumerate() {
                        let value = if values.is_empty() { 1.0 } else { values.get(at).copied().unwrap_or_default() };
                        // Count the negative values, which are skipped and reported to the client. Allocation tables are exempt, because
                        // they list freed memory as negative values.
                        negative += usize::from(value < 0.0 && suffix != "alloc_space");
                        if value > 0.0 {
                            let node = reader.node(*id, &mut stacks)?;
                            stacks.add(node, rounder.round(value * factor))?;
                        }
                    }
                }
            }
            let kind = SuffixProfileType::from_suffix(suffix)?;
            let mut head = kind.head(source, Some((file.interval_ms() * NS_PER_MS) as i64)).0;
            head.time_nanos = time_nanos;
            head.duration_nanos = duration_nanos;
            if let Some(tables) = stacks.into_tables(&head, 1)? {
                series.push(source.series_from_tables(service, kind.name, &[("profile_name", &name)], tables))?;
            }
        }
    }
    let skipped = (negative > 0).then(|| format!("{negative} samples have negative weights and were left out"));
    Ok(DecodedRequestBody { skipped: skipped.into_iter().collect(), ..series.into() })
}

fn not_firefox(error: impl fmt::Display) -> FormatError {
    FormatError::malformed(format!("not a processed profile of the Firefox Profiler: {error}"))
}

fn group_by_name<'a>(threads: &'a [Thread<'a>]) -> Vec<(String, Vec<&'a Thread<'a>>)> {
    let mut groups = Vec::new();
    let mut known = HashMap::new();
    for thread in threads {
        let mut name = match (&*thread.process_name.0, &*thread.name.0) {
            (process, own) if process.is_empty() || process == own => own.to_owned(),
            (process, own) => format!("{process}: {own}"),
        };
        if known.len() >= NAMES_MAX && !known.contains_key(&name) {
            "other threads".clone_into(&mut name);
        }
        let group = *known.entry(name.clone()).or_insert(groups.len());
        if group == groups.len() {
            groups.push((name, Vec::new()));
        }
        groups[group].1.push(thread);
    }
    groups
}

/// Returns the columns of a thread that measure `kind`, which is one of [`KINDS`].
fn measurements<'a>(file: &File<'_>, thread: &'a Thread<'_>, kind: &str) -> Result<Vec<Measurement<'a>>, FormatError> {
    let samples = &thread.samples;
    let weighted =
        |table: &'a Samples<'_>, factor| Measurement { stacks: &table.stack.0, values: &table.weight.0, factor };
    let (own_kind, factor) = match &*samples.weight_type.0 {
        "" | "samples" => ("wall", samples.measure_interval_ms(file) * NS_PER_MS),
        "tracing-ms" => ("wall", NS_PER_MS),
        // Vernier weighs by bytes only the objects that are still retained at the end.
        "bytes" if file.is_of_vernier() => ("inuse_space", 1.0),
        "bytes" => ("bytes", 1.0),
        other => {
            return Err(not_firefox(format!(
                "the weightType {:?} is not samples, tracing-ms or bytes",
                truncate_for_error(other)
            )));
        }
    };
    // Vernier gives each sampled object the weight 1, where the format expects its size.
    let allocated_kind = if file.is_of_vernier() { "alloc_objects" } else { "alloc_space" };
    Ok(match kind {
        "cpu" => {
            let factor = file.cpu_unit_ns().filter(|_| !samples.cpu.0.is_empty());
            factor
                .map(|factor| Measurement { stacks: &samples.stack.0, values: &samples.cpu.0, factor })
                .into_iter()
                .collect()
        }
        _ if kind == allocated_kind => {
            thread.js_allocations.iter().chain(&thread.native_allocations).map(|table| weighted(table, 1.0)).collect()
        }
        _ if kind == own_kind => vec![weighted(samples, factor)],
        _ => Vec::new(),
    })
}

#[cfg(test)]
mod tests;
