//! Detects JSON formats by the keys of the top-level object. Values are skipped, so a function
//! named `dictionary` is not mistaken for a key.

use std::fmt;

use serde::de::{Deserializer as _, Error as _, IgnoredAny, MapAccess, Visitor};

use super::FormatDetectionError;
use super::captures::GHC;
use crate::{ProfileFileFormat, cpuprofile};

const TRACE: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a trace of events without CPU samples",
    advice: "record a CPU profile (.cpuprofile), or a trace with JavaScript samples in Chrome's Performance panel",
};
const HERMES: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a trace with its samples in stackFrames, as Hermes writes it",
    advice: "open it in speedscope, and send the file that it exports",
};
const GECKO: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a profile of Firefox in the unprocessed Gecko format",
    advice: "open it in the Firefox Profiler, and send the file that it saves",
};

/// Detects which JSON format a text has. Returns `None` if the text is not JSON.
pub(super) fn format(text: &str) -> Option<Result<ProfileFileFormat, FormatDetectionError>> {
    let start = skip_comments(text);
    // A bracket alone is not enough: `{main}` is a PHP frame, and `[unknown]` a native one.
    let is_object = start.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with(['"', '}']));
    let is_list = start.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(['{', ']']));
    if is_list {
        return Some(check_content(ProfileFileFormat::ChromeTrace, text));
    }
    if !is_object {
        return None;
    }
    let mut keys = Keys::default();
    // Ignore the error. The visitor returns one on purpose, to stop as soon as the format is known. If the JSON is damaged, the keys that
    // were read before the damage are still used.
    let _ = serde_json::Deserializer::from_str(start).deserialize_map(&mut keys);
    Some(keys.format().and_then(|format| check_content(format, text)))
}

/// Rejects files that have the top-level keys of a supported format but are an unsupported variant
/// of it.
fn check_content(format: ProfileFileFormat, text: &str) -> Result<ProfileFileFormat, FormatDetectionError> {
    match format {
        ProfileFileFormat::ChromeTrace if !cpuprofile::trace::has_samples(text) => {
            Err(if text.contains("\"stackFrames\"") && text.contains("\"sf\"") { HERMES } else { TRACE })
        }
        ProfileFileFormat::Firefox if !text.contains("\"preprocessedProfileVersion\"") => Err(GECKO),
        format => Ok(format),
    }
}

/// Skips leading comments and code fences, which appear when JSON is copied from a web page. The
/// JSON parser will reject them, but the file must not be mistaken for stacks.
fn skip_comments(text: &str) -> &str {
    let mut start = text.trim_start();
    while start.starts_with("//") || start.starts_with("```") {
        start = start.split_once('\n').map_or("", |(_, rest)| rest.trim_start());
    }
    start
}

/// The keys that distinguish the formats.
const KNOWN: [&str; 21] = [
    "$schema",
    "shared",
    "profiles",
    "resourceProfiles",
    "resource_profiles",
    "dictionary",
    "flamebearer",
    "nodes",
    "samples",
    "timeDeltas",
    "startTime",
    "head",
    "profile",
    "frames",
    "mode",
    "interval",
    "traceEvents",
    "snapshot",
    "meta",
    "threads",
    "cost_centres",
];

#[derive(Debug, Default)]
struct Keys(Vec<&'static str>);

impl Keys {
    fn has(&self, key: &str) -> bool {
        self.0.contains(&key)
    }

    /// Returns the format if the keys seen so far identify it with certainty.
    fn certain_format(&self) -> Option<ProfileFileFormat> {
        let has = |key| self.has(key);
        match () {
            () if has("resourceProfiles") || has("resource_profiles") => Some(ProfileFileFormat::OtlpJson),
            () if has("flamebearer") => Some(ProfileFileFormat::Flamebearer),
            () if has("traceEvents") => Some(ProfileFileFormat::ChromeTrace),
            () if has("meta") && has("threads") => Some(ProfileFileFormat::Firefox),
            () if has("shared") && has("profiles") => Some(ProfileFileFormat::Speedscope),
            () if has("nodes") && (has("samples") || has("timeDeltas") || has("startTime")) => {
                Some(ProfileFileFormat::CpuProfile)
            }
            () if has("frames") && has("mode") && (has("interval") || has("samples")) => {
                Some(ProfileFileFormat::Stackprof)
            }
            () => None,
        }
    }

    fn format(&self) -> Result<ProfileFileFormat, FormatDetectionError> {
        let foreign = |what, advice| Err(FormatDetectionError::Foreign { what, advice });
        match self.certain_format() {
            Some(format) => Ok(format),
            None if self.has("$schema") || self.has("shared") || self.has("profiles") => {
                Ok(ProfileFileFormat::Speedscope)
            }
            None if self.has("cost_centres") => Err(GHC),
            // Old Chrome files have their tree under `head`. Debuggers save the whole response, which has the key `profile`.
            None if self.has("head") || self.has("profile") => Ok(ProfileFileFormat::CpuProfile),
            None if self.has("dictionary") => Ok(ProfileFileFormat::OtlpJson),
            None if self.has("snapshot") => foreign("a heap snapshot of V8", "record a CPU profile (.cpuprofile)"),
            None => foreign("JSON, but not a profile in a supported format", "see docs/ingest.md for the formats"),
        }
    }
}

impl<'de> Visitor<'de> for &mut Keys {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<std::borrow::Cow<'_, str>>()? {
            self.0.extend(KNOWN.iter().find(|known| **known == key));
            if key == "$schema" {
                // Other formats also have a schema key, so it identifies speedscope only if its value names speedscope.
                let schema: serde_json::Value = map.next_value()?;
                if !schema.as_str().is_some_and(|schema| schema.contains("speedscope")) {
                    self.0.retain(|known| *known != "$schema");
                }
            } else if self.certain_format().is_some() {
                return Err(A::Error::custom(
                    "not a failure: JSON parsing stopped early because the profile format has been identified",
                ));
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}
