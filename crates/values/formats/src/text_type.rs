//! Derives the profile type from the suffix of the application name, as in `shop.cpu`, for formats that carry no type
//! (docs/compatibility/ingest.md#post-ingest).

use flamelake_pprof::ProfileHeader;

use crate::{FormatError, IngestQueryParams};

/// The profile type that is selected by a suffix of the application name, such as `cpu` in `shop.cpu`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SuffixProfileType {
    /// The value of the label `__name__`.
    pub(crate) name: &'static str,
    kind: &'static str,
    unit: &'static str,
    /// The name of the sample type after sample counts have been converted to nanoseconds, such as `cpu`. `None` for profiles that do not
    /// measure time.
    pub(crate) scaled: Option<&'static str>,
}

const OFF_CPU: &str = "off_cpu";
const CPU: SuffixProfileType =
    SuffixProfileType { name: "process_cpu", kind: "samples", unit: "count", scaled: Some("cpu") };

impl SuffixProfileType {
    /// Splits an application name such as `shop.inuse_space` into the service name and the profile type. The type is `cpu` if the name has
    /// no known type suffix.
    pub(crate) fn split_suffix_or_cpu(app: &str) -> (&str, Self) {
        let (service, stated) = Self::split_suffix(app);
        (service, stated.unwrap_or(CPU))
    }

    /// Splits `app.suffix` if the suffix is a known type. Any other dot is part of the name.
    pub(crate) fn split_suffix(app: &str) -> (&str, Option<Self>) {
        let stated =
            app.rsplit_once('.').and_then(|(service, suffix)| Some((service, Self::from_suffix(suffix).ok()?)));
        stated.map_or((app, None), |(service, kind)| (service, Some(kind)))
    }

    /// Looks up the profile type for a name suffix such as `cpu` or `inuse_space`.
    pub(crate) fn from_suffix(suffix: &str) -> Result<Self, FormatError> {
        let plain = |name, kind, unit| Ok(Self { name, kind, unit, scaled: None });
        let timed = |name, scaled| Ok(Self { name, kind: "samples", unit: "count", scaled: Some(scaled) });
        match suffix {
            "cpu" | "itimer" => timed("process_cpu", "cpu"),
            "wall" | "seconds" | "milliseconds" | "microseconds" | "nanoseconds" => timed("wall", "wall"),
            "off_cpu" | "off-cpu" | "offcpu" | "offcpu-time" => timed(OFF_CPU, OFF_CPU),
            "inuse_objects" => plain("memory", "inuse_objects", "count"),
            "alloc_objects" => plain("memory", "alloc_objects", "count"),
            "inuse_space" => plain("memory", "inuse_space", "bytes"),
            "alloc_space" => plain("memory", "alloc_space", "bytes"),
            "alloc_in_new_tlab_objects" => plain("memory", "alloc_in_new_tlab_objects", "count"),
            "alloc_in_new_tlab_bytes" => plain("memory", "alloc_in_new_tlab_bytes", "bytes"),
            "alloc_outside_tlab_objects" => plain("memory", "alloc_outside_tlab_objects", "count"),
            "alloc_outside_tlab_bytes" => plain("memory", "alloc_outside_tlab_bytes", "bytes"),
            "live" => plain("memory", "live", "count"),
            "bytes" => plain("memory", "samples", "bytes"),
            "goroutines" => plain("goroutine", "goroutines", "count"),
            "mutex_count" => plain("mutex", "contentions", "count"),
            "mutex_duration" => plain("mutex", "delay", "nanoseconds"),
            "block_count" | "lock_count" => plain("block", "contentions", "count"),
            "block_duration" | "lock_duration" => plain("block", "delay", "nanoseconds"),
            "exceptions" => plain("exceptions", "samples", "count"),
            other => Err(FormatError::UnknownType(other[..other.floor_char_boundary(256)].to_owned())),
        }
    }

    /// Returns the type that measures the same memory in the other unit, such as `alloc_objects` for `alloc_space`.
    pub(crate) fn in_other_unit(self) -> Option<Self> {
        let suffix = match self.kind {
            "alloc_space" => "alloc_objects",
            "alloc_objects" => "alloc_space",
            "inuse_space" => "inuse_objects",
            "inuse_objects" => "inuse_space",
            _ => return None,
        };
        Self::from_suffix(suffix).ok()
    }

    /// Returns the profile's header, and the factor by which its values must be multiplied. For a profile that measures time, `scale` is
    /// the number of nanoseconds that one sample represents.
    pub(crate) fn head(self, source: &IngestQueryParams, scale: Option<i64>) -> (ProfileHeader, i64) {
        let sample_types = vec![(self.kind.to_owned(), self.unit.to_owned())];
        let mut head = ProfileHeader { sample_types, ..source.head() };
        let Some((scaled, period)) = self.scaled.zip(scale) else { return (head, 1) };
        head.sample_types = vec![(scaled.to_owned(), "nanoseconds".to_owned())];
        // Time off the CPU has no period in OTLP. Without one here, all formats give it the same type ID.
        if scaled != OFF_CPU {
            head.period_type = ("cpu".to_owned(), "nanoseconds".to_owned());
            head.period = period;
        }
        (head, period)
    }

    /// Returns the profile header for times that were measured exactly rather than sampled, and so
    /// have no sampling period.
    pub(crate) fn exact_head(self, source: &IngestQueryParams) -> ProfileHeader {
        ProfileHeader { period: 0, ..self.head(source, Some(1)).0 }
    }
}

/// Whether a word is a known type suffix, such as `cpu` or `inuse_space`.
pub fn is_short_profile_type_name(word: &str) -> bool {
    SuffixProfileType::from_suffix(word).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_part_is_the_type() {
        let (service, kind) = SuffixProfileType::split_suffix_or_cpu("my.app.inuse_space");
        assert_eq!((service, kind.name, kind.unit), ("my.app", "memory", "bytes"));
        assert_eq!(
            SuffixProfileType::split_suffix_or_cpu("app"),
            ("app", SuffixProfileType::from_suffix("cpu").unwrap())
        );
        assert_eq!(SuffixProfileType::split_suffix_or_cpu("com.acme.checkout"), ("com.acme.checkout", CPU));
        assert_eq!(
            SuffixProfileType::split_suffix("com.acme.checkout.wall").1,
            SuffixProfileType::from_suffix("wall").ok()
        );
        assert_eq!(SuffixProfileType::from_suffix("service"), Err(FormatError::UnknownType("service".to_owned())));
    }
}
