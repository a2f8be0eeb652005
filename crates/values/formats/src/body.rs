//! A body becomes series: unpacked, taken out of its form, and read as what its sender says it is or as what it turns out to be.

use std::borrow::Cow;

use bytes::Bytes;
use flamelake_model::ProfileId;
use flamelake_pprof::inflate::Inflater;
use xxhash_rust::xxh3::xxh3_128;

use crate::detect::{Unrecognised, structured};
use crate::stacks::Stacks;
use crate::text::{is_text, text};
use crate::text_type::TextType;
use crate::unpack::{is_rarely_packed, unpacked};
use crate::{
    DecodeLimits, Decoded, Format, PushSeries, Refused, Source, austin, cpuprofile, flamebearer, folded, jfr,
    multipart, perf_script, pprof, speedscope, stackprof, tree,
};

const FORM: &str = "multipart/form-data";

/// What a request says its body is: the parameter `format`, or a type of content of older clients. `None`: nothing, or nothing known.
pub fn stated_format(format: &str, content_type: &str) -> Option<Format> {
    match (Format::of_word(format), content_type) {
        (Some(format), _) => Some(format),
        (None, "binary/octet-stream+trie") => Some(Format::Trie),
        (None, "binary/octet-stream+tree") => Some(Format::Tree),
        (None, _) => None,
    }
}

/// What stands beside a profile in a form.
#[derive(Clone, Copy, Debug, Default)]
struct Beside<'a> {
    sample_types: Option<&'a pprof::SampleTypes>,
    /// Of a recording's samples.
    labels: Option<&'a [u8]>,
}

/// Reads a body. `stated` counts as long as the body is that; what is plainly something else is read as what it is.
///
/// # Errors
/// See [`Refused`].
pub fn decode(
    body: &Bytes,
    content_type: &str,
    stated: Option<Format>,
    source: &Source,
    limits: DecodeLimits,
) -> Result<Decoded, Refused> {
    let mut decoded = if content_type.contains(FORM) {
        of_form(body, content_type, stated, source, limits)?
    } else {
        of_file(body, stated, Beside::default(), source, limits)?
    };
    if decoded.series.is_empty() && decoded.skipped.is_empty() && !body.is_empty() {
        decoded.skipped.push("the profile holds no samples".to_owned());
    }
    Ok(decoded)
}

const NO_RECORDING: &str = "the form has no file named jfr";
/// Files that stand beside a profile.
const BESIDE: [&str; 3] = ["sample_type_config", "labels", "prev_profile"];

/// As SDKs send it: `profile` with `sample_type_config`, or `jfr` with `labels`. People give one file any name, or no file name.
fn of_form(
    body: &Bytes,
    content_type: &str,
    stated: Option<Format>,
    source: &Source,
    limits: DecodeLimits,
) -> Result<Decoded, Refused> {
    let parts = multipart::parts(content_type, body).map_err(Refused::Malformed)?;
    let file = |name: &str| parts.iter().find(|part| part.is_file && part.name == name).map(|part| &part.content);
    if file("prev_profile").is_some_and(|previous| !previous.is_empty()) {
        let text =
            "unsupported client version: prev_profile is not taken any more; update the SDK, or send deltas only";
        return Err(Refused::malformed(text));
    }
    if let Some(recording) = file("jfr") {
        let labels = file("labels").filter(|labels| !labels.is_empty());
        let mut inflater = Inflater::default();
        let labels = labels.map(|labels| inflater.run(labels, limits.bytes_max)).transpose()?;
        return of_file(recording, Some(Format::Jfr), Beside { labels, ..Beside::default() }, source, limits);
    }
    let types = file("sample_type_config").map(|json| pprof::sample_types(json)).transpose()?;
    let beside = Beside { sample_types: types.as_ref(), ..Beside::default() };
    if let Some(profile) = file("profile") {
        return match stated {
            Some(Format::Jfr) => Err(Refused::malformed(NO_RECORDING)),
            _ => of_file(profile, Some(stated.unwrap_or(Format::Pprof)), beside, source, limits),
        };
    }
    match only_profile(&parts) {
        Some(profile) => of_file(profile, stated, beside, source, limits),
        None if stated == Some(Format::Jfr) => Err(Refused::malformed(NO_RECORDING)),
        None => {
            Ok(Decoded { series: Vec::new(), skipped: vec!["the form has no file named profile or jfr".to_owned()] })
        }
    }
}

/// What can be nothing but the profile of a form, if its name does not say so.
fn only_profile(parts: &[multipart::Part]) -> Option<&Bytes> {
    // A text without counts in a file of another name may be anything.
    let is_stacks = |text: &[u8]| !is_text(text) || Format::of(text).is_ok_and(|format| format != Format::Lines);
    let is_profile = |part: &&multipart::Part| match part.name.as_str() {
        "profile" | "jfr" => !part.content.is_empty(),
        name => part.is_file && !BESIDE.contains(&name) && !part.content.is_empty() && is_stacks(&part.content),
    };
    let mut profiles = parts.iter().filter(is_profile);
    let first = profiles.next()?;
    profiles.next().is_none().then_some(&first.content)
}

fn of_file(
    body: &Bytes,
    stated: Option<Format>,
    beside: Beside<'_>,
    source: &Source,
    limits: DecodeLimits,
) -> Result<Decoded, Refused> {
    let read = |format, body: &Bytes| read(format, body, beside, source, limits);
    if stated == Some(Format::Pprof) && !is_rarely_packed(body) {
        // It is unpacked where it is read, within the bound of a profile.
        return read(Format::Pprof, body).or_else(|refused| match unpacked(body, limits.body_bytes_max) {
            Ok(plain) => otherwise(Format::Pprof, &plain, refused, read),
            Err(_) => Err(refused),
        });
    }
    let plain = unpacked(body, limits.body_bytes_max)?;
    match stated {
        Some(format @ (Format::Folded | Format::Lines)) => read(of_text(format, &plain)?, &plain),
        Some(format) => read(format, &plain).or_else(|refused| otherwise(format, &plain, refused, read)),
        None => match Format::of(&plain) {
            Ok(format) => read(format, &plain),
            Err(Unrecognised::Empty) => Ok(Decoded::default()),
            // Whoever says nothing means folded stacks, whose decoder tells the line.
            Err(Unrecognised::Unknown) if is_text(&plain) => read(Format::Folded, &plain),
            Err(unrecognised) => Err(Refused::malformed(unrecognised.to_string())),
        },
    }
}

/// A body that is not what its sender says: only what cannot be mistaken counts instead.
fn otherwise(
    stated: Format,
    plain: &Bytes,
    refused: Refused,
    read: impl Fn(Format, &Bytes) -> Result<Decoded, Refused>,
) -> Result<Decoded, Refused> {
    if !matches!(refused, Refused::Malformed(_)) {
        return Err(refused);
    }
    match Format::of(plain) {
        Ok(found) if found != stated && found.is_certain() => read(found, plain),
        Err(foreign @ Unrecognised::Foreign { .. }) => Err(Refused::malformed(foreign.to_string())),
        _ => Err(refused),
    }
}

/// Any text is stacks, so other formats are looked for first.
fn of_text(stated: Format, plain: &[u8]) -> Result<Format, Refused> {
    if plain.is_empty() {
        return Ok(stated);
    }
    let found = if is_text(plain) { structured(&text(plain)) } else { Some(Format::of(plain)) };
    match found {
        Some(Ok(found)) if found.is_certain() => Ok(found),
        Some(Err(unrecognised)) => Err(Refused::malformed(unrecognised.to_string())),
        _ => Ok(stated),
    }
}

fn read(
    format: Format,
    body: &Bytes,
    beside: Beside<'_>,
    source: &Source,
    limits: DecodeLimits,
) -> Result<Decoded, Refused> {
    let text = || -> Cow<'_, str> { text(body) };
    match format {
        Format::Pprof => {
            Ok(pprof::series(body, beside.sample_types, source, limits)?.into_iter().collect::<Vec<_>>().into())
        }
        Format::Jfr => jfr::series(body, beside.labels, source, limits).map(|decoded| identified(decoded, body)),
        Format::Speedscope => speedscope::series(body, source, limits).map(Decoded::from),
        Format::CpuProfile => cpuprofile::series(body, source, limits).map(Decoded::from),
        Format::Stackprof => stackprof::series(body, source, limits).map(Decoded::from),
        Format::Flamebearer => flamebearer::series(&text(), source, limits).map(Decoded::from),
        Format::PerfScript => perf_script::series(&text(), source, limits),
        Format::Tree => of_stacks(tree::tree(body, limits)?, 1, source).map(Decoded::from),
        Format::Trie => of_stacks(tree::trie(body, limits)?, 1, source).map(Decoded::from),
        Format::Lines => of_stacks(folded::each_line(&text(), limits)?, 1, source).map(Decoded::from),
        Format::Folded => {
            let text = text();
            if austin::is_it(&text) {
                return austin::series(&text, source, limits);
            }
            let folded::Folded { stacks, per_count, skipped } = folded::groups(&text, limits)?;
            Ok(Decoded { series: of_stacks(stacks, per_count, source)?, skipped: skipped.messages() })
        }
        Format::Otlp | Format::OtlpJson => {
            Err(Refused::Otlp { plain: body.clone(), is_json: format == Format::OtlpJson })
        }
    }
}

/// Two idle processes can have equal samples, but never the same recording: it tells a repeated push from another process.
fn identified(mut decoded: Decoded, recording: &[u8]) -> Decoded {
    let id = ProfileId(xxh3_128(recording).to_be_bytes()).to_string();
    decoded.series.iter_mut().flat_map(|series| &mut series.profiles).for_each(|profile| profile.id.clone_from(&id));
    decoded
}

/// Stacks say neither what was counted nor how often: the name and the query do.
fn of_stacks(stacks: Stacks, per_count: i64, source: &Source) -> Result<Vec<PushSeries>, Refused> {
    let (service, kind) = TextType::of(&source.app.app);
    // A profile of one span belongs to an older protocol; nothing asks for it.
    if source.app.labels.get("profile_id").is_some_and(|id| !id.is_empty()) {
        return Ok(Vec::new());
    }
    let (head, factor) = kind.head(source, source.period_ns());
    let tables = stacks.into_tables_of(&head, factor, per_count)?;
    Ok(tables.map(|tables| source.series_of_app(service, kind.name, &[], tables)).into_iter().collect())
}
