//! A *bill* is what one tenant is charged for in one month, with one line per day and service. This module does no I/O.

use std::collections::BTreeMap;

use flamelake_model::TenantLife;
use flamelake_wire::admin::{ServiceUsageCounters, UsageRow};
use serde::{Deserialize, Serialize};

use super::meters::Meters;
use super::statement::{DayUsage, Month, ServiceUsage, Statement, to_date};
use super::tally::Amount;

/// How the rows of a usage report are broken down within each tenant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Grouping {
    pub(crate) by_day: bool,
    pub(crate) by_service: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Bill {
    pub(super) lines: Vec<Line>,
    /// The last date on which the stored bytes were measured.
    measured_on: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Line {
    /// The date. If it is in an earlier month, the line has usage that came after that month was closed.
    day: String,
    service: String,
    work: ServiceUsageCounters,
    stored_bytes: u64,
    is_estimate: bool,
    is_bytes_estimate: bool,
}

impl Bill {
    /// Combines the last count with what the meters have recorded since.
    pub(super) fn from_statement(life: &TenantLife, month: Month, mut statement: Statement, meters: &Meters) -> Self {
        let measured_on =
            statement.days.iter().rfind(|(_, usage)| usage.has_stored_bytes).map(|(date, _)| date.clone());
        let key = life.to_string();
        let mut lines = Vec::new();
        for day in month.days() {
            let date = to_date(day).to_string();
            let counted = statement.days.remove(&date).unwrap_or_default();
            let mut usage = counted.clone();
            let metered = meters.get(&day).and_then(|all| all.0.get(&key));
            if let Some(metered) = metered.filter(|_| day >= statement.metered_before) {
                for own in usage.services.values_mut() {
                    own.metered = ServiceUsageCounters::default();
                }
                for (service, work) in metered {
                    usage.service(service).metered.add(work);
                }
            }
            lines.extend(
                usage.services.into_iter().map(|(service, own)| Line::new(date.clone(), service, own, &counted)),
            );
        }
        Self { lines, measured_on }
    }

    pub(super) fn into_rows(self, month: Month, grouping: Grouping) -> Vec<UsageRow> {
        let own_month = month.to_string();
        let mut rows = BTreeMap::<_, UsageRow>::new();
        for line in self.lines {
            let is_late = !line.day.starts_with(&own_month);
            let has_latest_size = grouping.by_day || self.measured_on.as_ref() == Some(&line.day);
            let key = (grouping.by_day.then_some(line.day), grouping.by_service.then_some(line.service));
            let row = rows.entry(key).or_default();
            row.work.add(&line.work);
            row.is_estimate |= line.is_estimate;
            row.is_bytes_estimate |= line.is_bytes_estimate;
            row.stored_byte_days += line.stored_bytes;
            if has_latest_size {
                row.stored_bytes += line.stored_bytes;
            }
            if is_late {
                row.late_profiles += line.work.profiles;
                row.late_bytes += line.work.bytes;
            }
        }
        rows.into_iter().map(|((day, service), row)| UsageRow { day, service, ..row }).collect()
    }
}

impl Line {
    /// `usage` has the current values of the meters, and `counted` the values that they had at the last count.
    fn new(day: String, service: String, usage: ServiceUsage, counted: &DayUsage) -> Self {
        let known = counted.services.get(&service).map(|own| own.metered.clone()).unwrap_or_default();
        let metered = usage.metered;
        let profiles = usage.profiles.billed() + metered.profiles.saturating_sub(known.profiles);
        let is_estimate = metered.profiles != known.profiles || counted.is_estimate || counted.may_lack_profiles;

        // The sizes in a damaged block are unknown, so use the meters.
        let counted_bytes = usage.received.billed().max(if counted.is_estimate { known.countable_bytes } else { 0 });
        let newer_bytes = metered.countable_bytes.saturating_sub(known.countable_bytes);
        let uncountable_bytes = metered.bytes.saturating_sub(metered.countable_bytes);
        let bytes = counted_bytes + newer_bytes + uncountable_bytes;
        let is_bytes_estimate = is_estimate || uncountable_bytes > 0 || (profiles > 0 && bytes == 0);

        let work = ServiceUsageCounters { profiles, bytes, countable_bytes: 0, last_refusal: None, ..metered };
        Self { day, service, work, stored_bytes: usage.stored_bytes, is_estimate, is_bytes_estimate }
    }
}

/// What the bills of closed months have charged for each day and service.
#[derive(Debug, Default)]
pub(super) struct Charged(BTreeMap<(String, String), Amount>);

impl Charged {
    pub(super) fn add(&mut self, closed: Bill) {
        for Line { day, service, work, .. } in closed.lines {
            *self.0.entry((day, service)).or_default() += Amount { profiles: work.profiles, bytes: work.bytes };
        }
    }

    /// Returns the profiles and bytes that `current` has beyond what was charged. The closed bills of its month and of all later months must
    /// have been added.
    pub(super) fn take_late_lines(&mut self, current: Bill) -> Vec<Line> {
        let mut late = Vec::new();
        for line in current.lines {
            let charged = self.0.remove(&(line.day.clone(), line.service.clone())).unwrap_or_default();
            let profiles = line.work.profiles.saturating_sub(charged.profiles);
            let bytes = line.work.bytes.saturating_sub(charged.bytes);
            if profiles > 0 || bytes > 0 {
                let work = ServiceUsageCounters { profiles, bytes, ..ServiceUsageCounters::default() };
                late.push(Line { work, stored_bytes: 0, ..line });
            }
        }
        late
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn month(text: &str) -> Month {
        Month::parse(text).unwrap()
    }

    /// Returns the bill of a statement that has one service on the last day of December.
    fn december(service: &Value) -> Bill {
        let day = json!({"digest": u64::MAX, "has_stored_bytes": false, "services": {"shop": service}});
        let statement: Statement =
            serde_json::from_value(json!({"metered_before": 0, "days": {"2026-12-31": day}})).unwrap();
        assert_eq!(serde_json::from_value::<Statement>(json!(statement)).unwrap(), statement);
        Bill::from_statement(&TenantLife::parse("acme").unwrap(), month("2026-12"), statement, &Meters::new())
    }

    fn counted(profiles: u64, metered: &Value) -> Bill {
        let received = json!({"stored": 100 * profiles});
        december(
            &json!({"stored_profiles": profiles, "removed_profiles": 0, "received": received, "stored_bytes": 0, "metered": metered}),
        )
    }

    fn total(bill: Bill, on: &str) -> UsageRow {
        bill.into_rows(month(on), Grouping::default()).pop().unwrap_or_default()
    }

    #[test]
    fn the_count_replaces_meters_that_have_lost_pushes_or_counted_retries() {
        for metered in [3, 12] {
            let meters = json!({"profiles": metered, "bytes": 100 * metered, "countable_bytes": 100 * metered});
            let row = total(counted(10, &meters), "2026-12");
            assert_eq!((row.work.profiles, row.work.bytes, row.is_bytes_estimate), (10, 1000, false));
        }
    }

    #[test]
    fn a_statement_of_release_0_8_keeps_its_bytes_as_an_estimate() {
        let metered = json!({"profiles": 9, "bytes": 900});
        let service = json!({"stored_profiles": 7, "removed_profiles": 4, "restored_profiles": 1, "stored_bytes": 5, "metered": metered});
        let row = total(december(&service), "2026-12");
        assert_eq!((row.work.profiles, row.work.bytes), (10, 900));
        assert_eq!((row.is_estimate, row.is_bytes_estimate), (false, true));
    }

    #[test]
    fn late_profiles_are_charged_once() {
        let late_after = |closed: Vec<Bill>, profiles| {
            let mut charged = Charged::default();
            for bill in closed {
                charged.add(bill);
            }
            Bill { lines: charged.take_late_lines(counted(profiles, &json!({}))), measured_on: None }
        };
        let closed = counted(10, &json!({}));
        let january = late_after(vec![closed.clone()], 12);
        let row = total(january.clone(), "2027-01");
        assert_eq!([row.work.profiles, row.work.bytes, row.late_profiles, row.late_bytes], [2, 200, 2, 200]);
        assert_eq!(late_after(vec![january.clone(), closed.clone()], 12), Bill::default());
        assert_eq!(total(late_after(vec![january, closed], 15), "2027-02").late_profiles, 3);
    }
}
