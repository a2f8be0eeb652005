//! Shifts the timestamps of a recording that is too old or in the future, and warns the client. The new timestamps are in the tenant's
//! ingestion window, the range of times that the server accepts.
//!
//! People upload files long after they were recorded, and those files would otherwise be rejected. All profiles of a recording are shifted
//! by the same amount, so rates stay correct. Only the last profile has to be within the window, because ingestion accepts or rejects a
//! recording as a whole.

use flamelake_model::format_duration_in_words;
use flamelake_pprof::ProfileTables;

use crate::{DecodeLimits, DecodedRequestBody, ProfileContent};

/// Shifts the timestamps of profiles that are too old or too far in the future, and adds a warning. Profiles that arrived as pprof are not
/// shifted, so ingestion rejects them later.
pub(crate) fn move_into_window(decoded: &mut DecodedRequestBody, now_ns: i64, limits: DecodeLimits) {
    let profiles = decoded.series.iter_mut().chain(&mut decoded.idle).flat_map(|series| &mut series.profiles);
    let (mut all, ids): (Vec<&mut ProfileTables>, Vec<&mut String>) = profiles
        .filter_map(|profile| match &mut profile.content {
            ProfileContent::Tables(tables) => Some((&mut **tables, &mut profile.id)),
            ProfileContent::Pprof(_) => None,
        })
        .unzip();
    let starts = || all.iter().map(|tables| tables.start_time_ns());
    let Some((first, last)) = starts().min().zip(starts().max()) else { return };
    let end = all.iter().map(|tables| tables.start_time_ns().saturating_add(tables.duration_ns())).fold(last, i64::max);
    // Stay slightly below the maximum age, because ingestion checks the age again a moment later.
    let age_ns = limits.age_max_ns - limits.age_max_ns / 60;
    let oldest = if age_ns == 0 { i64::MIN } else { now_ns.saturating_sub(age_ns) };
    let newest = if limits.ahead_max_ns == 0 { i64::MAX } else { now_ns.saturating_add(limits.ahead_max_ns) };
    if first < last {
        // Ingestion recognises the profiles of one recording by their common id.
        for id in ids.into_iter().filter(|id| id.is_empty()) {
            id.push_str("recording");
        }
    }
    if (oldest..newest).contains(&last) {
        return;
    }
    let why = if last < oldest {
        format!(
            "the recording began {} ago, which is older than the server accepts ({}; reject_older_than, retention_period)",
            format_duration_in_words(now_ns.saturating_sub(first)),
            format_duration_in_words(limits.age_max_ns)
        )
    } else {
        format!(
            "the time of the recording is {} in the future (reject_newer_than)",
            format_duration_in_words(last.saturating_sub(now_ns))
        )
    };
    // If a long recording has just ended, its start may be too old for the server to accept. Its end can still be recent enough, and then
    // serves as its timestamp.
    let is_end_taken = first == last && (oldest..newest).contains(&end);
    let target = if is_end_taken { end } else { now_ns };
    for tables in &mut all {
        tables.set_time_ns(target.saturating_sub(last.saturating_sub(tables.start_time_ns())));
    }
    decoded.warnings.push(match (is_end_taken, first == last) {
        (true, _) => format!("{why}: it was stored with its end time"),
        (false, true) => format!("{why}: it was stored with the current time"),
        (false, false) => {
            format!("{why}: it was stored in the {} before now", format_duration_in_words(last.saturating_sub(first)))
        }
    });
}

#[cfg(test)]
mod tests {
    use flamelake_pprof::ProfileHeader;

    use flamelake_model::SECOND_NS;

    use super::*;
    use crate::tests::{limits, source};

    /// Runs `move_into_window` on five-minute profiles with the given ages in minutes. Returns
    /// their new ages in whole minutes, and the warning.
    fn placed(ages: &[i64]) -> (Vec<i64>, String) {
        let source = source("a");
        let duration_nanos = 5 * 60 * SECOND_NS;
        let series = ages.iter().map(|age| {
            let head = ProfileHeader {
                time_nanos: source.from_ns - age * 60 * SECOND_NS,
                duration_nanos,
                ..ProfileHeader::default()
            };
            source.series_from_tables("a", "process_cpu", &[], ProfileTables::empty(&head).unwrap())
        });
        let mut decoded = DecodedRequestBody::from(series.collect::<Vec<_>>());
        move_into_window(&mut decoded, source.from_ns, limits());
        let ages = decoded.series.iter().map(|series| {
            let ProfileContent::Tables(tables) = &series.profiles[0].content else { panic!("tables") };
            assert_eq!(tables.duration_ns(), duration_nanos);
            (source.from_ns - tables.start_time_ns()) / (60 * SECOND_NS)
        });
        (ages.collect(), decoded.warnings.concat())
    }

    #[test]
    fn a_recording_is_never_moved_without_a_word() {
        assert_eq!(placed(&[50, 20, -5]), (vec![50, 20, -5], String::new()));
        assert_eq!(placed(&[120, 90, 10]), (vec![120, 90, 10], String::new()));
        for (ages, expected, words) in [
            (&[4320][..], &[0][..], "began 3 days ago, which is older than the server accepts (60 minutes;"),
            (&[4320], &[0], "it was stored with the current time"),
            (&[62], &[57], "it was stored with its end time"),
            (&[-120], &[0], "is 2 hours in the future (reject_newer_than): it was stored with the current time"),
            (&[4800, 4560, 4320], &[480, 240, 0], "it was stored in the 8 hours before now"),
        ] {
            let (ages, warning) = placed(ages);
            assert_eq!(ages, expected);
            assert!(warning.contains(words), "{warning}");
        }
    }
}
