//! Renders decoded series as text, so that a test can show an input file next to what is stored.

use std::collections::BTreeMap;

use flamelake_pprof::frame::ProfileFrame;
use flamelake_pprof::unsymbolised_frame_name;

use super::tests::{frames, limits, source};
use crate::{DecodedRequestBody, IncomingSeries};

/// Renders each series as a line `service name:type:unit [profile_name]`, followed by one line per
/// stack. Stacks are root first, with frames as `function file:line`.
pub(crate) fn render(series: &[IncomingSeries]) -> String {
    let one =
        |series: &IncomingSeries| frames(series).iter().map(|frame| render_frame(series, frame)).collect::<String>();
    series.iter().map(one).collect()
}

fn render_frame(series: &IncomingSeries, frame: &ProfileFrame) -> String {
    let text = |at: u32| frame.strings.get(at);
    let profile_name = series.label("profile_name");
    let kind = frame.sample_types[0];
    let mut out = format!("{} {}:{}:{}", text(frame.service_name), text(frame.name), text(kind.kind), text(kind.unit));
    if !profile_name.is_empty() {
        out += &format!(" {profile_name}");
    }
    let place = |location: &u32| {
        let line = frame.location_lines(&frame.locations[*location as usize])[0];
        let function = frame.functions[line.function as usize];
        match (text(function.filename), line.line) {
            ("", 0) => text(function.name).to_owned(),
            (file, line) => format!("{} {file}:{line}", text(function.name)),
        }
    };
    let mut stacks: Vec<String> = frame
        .sample_stacks
        .iter()
        .zip(&frame.sample_values)
        .map(|(stack, value)| {
            let stack: Vec<String> = frame.locations_of_stack(*stack).iter().rev().map(place).collect();
            format!("\n  {} {value}", stack.join(";"))
        })
        .collect();
    stacks.sort();
    out + &stacks.concat() + "\n"
}

/// Sums the self cost of each function over all series, by `name:type:unit`. Frames without a
/// function are named as in a flame graph.
pub(crate) fn own_costs(series: &[IncomingSeries]) -> BTreeMap<String, BTreeMap<String, i64>> {
    let mut costs: BTreeMap<String, BTreeMap<String, i64>> = BTreeMap::new();
    for frame in series.iter().flat_map(frames) {
        let text = |at: u32| frame.strings.get(at);
        for (stack, values) in frame.sample_stacks.iter().zip(frame.sample_values.chunks(frame.sample_types.len())) {
            let leaf = &frame.locations[frame.locations_of_stack(*stack)[0] as usize];
            let function = match frame.location_lines(leaf).first() {
                Some(line) => text(frame.functions[line.function as usize].name).to_owned(),
                None => unsymbolised_frame_name(text(frame.mappings[leaf.mapping as usize].filename), leaf.address),
            };
            for (kind, value) in frame.sample_types.iter().zip(values).filter(|(_, value)| **value != 0) {
                let kind = format!("{}:{}:{}", text(frame.name), text(kind.kind), text(kind.unit));
                *costs.entry(kind).or_default().entry(function.clone()).or_default() += value;
            }
        }
    }
    costs
}

/// Decodes a file of any format, as `/ingest` does.
pub(crate) fn decode_any_format(file: impl AsRef<[u8]>) -> Result<DecodedRequestBody, String> {
    let body = bytes::Bytes::copy_from_slice(file.as_ref());
    crate::decode_profile_body(&body, "", None, &source("s"), limits()).map_err(|refused| refused.to_string())
}

/// Decodes a file of any format and renders it, followed by the messages about skipped data.
/// Returns the error message if the file is rejected.
pub(crate) fn render_file(file: impl AsRef<[u8]>) -> String {
    decode_any_format(file)
        .map_or_else(|refused| refused, |decoded| render(&decoded.series) + &decoded.skipped.join("\n"))
}
