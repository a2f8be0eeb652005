//! Collects the health of this process and of the other members, and hands it to the ring, which moves the work
//! (docs/design/health.md#how-the-others-learn-of-it).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use flamelake_ring::{ClusterMemberRecord, HealthByMember, MemberHealth, MemberId, RingHandle};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::health::{HealthCheck, Severity, Sickness};
use futures::future::join_all;
use parking_lot::Mutex;
use ulid::Ulid;

use crate::members::LocalRingView;
use crate::remote::MemberConnector;

/// How often each member is asked, and how long it has to answer.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The number of reports that are compared. Members notice a common outage within the time that these span.
const REPORTS_KEPT: usize = 4;

/// The checks of everything that this process depends on. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct OwnHealth(Arc<Mutex<Vec<Arc<HealthCheck>>>>);

impl OwnHealth {
    /// Makes the health of this process depend on these checks too.
    pub fn add_checks(&self, checks: impl IntoIterator<Item = Arc<HealthCheck>>) {
        self.0.lock().extend(checks);
    }

    /// The gravest sickness of this process, or `None` if it is healthy.
    pub fn sickness(&self) -> Option<Sickness> {
        self.0.lock().iter().rev().filter_map(|check| check.sickness()).max_by_key(|sickness| sickness.severity)
    }

    fn suspect(&self, cause: &str) {
        for check in self.0.lock().iter().filter(|check| check.cause() == cause) {
            check.suspect();
        }
    }
}

/// The latest reports of one member, oldest first. `None` says that it was healthy.
#[derive(Debug)]
struct Reports(VecDeque<Option<Sickness>>);

impl Default for Reports {
    fn default() -> Self {
        Self(vec![None; REPORTS_KEPT].into())
    }
}

impl Reports {
    /// Adds a report, and returns its cause if the previous report did not have it.
    fn add(&mut self, report: Option<Sickness>) -> Option<String> {
        let known = self.0.back().and_then(Option::as_ref).map(|sickness| &sickness.cause);
        let news = report.as_ref().map(|sickness| &sickness.cause).filter(|cause| Some(*cause) != known).cloned();
        self.0.pop_front();
        self.0.push_back(report);
        news
    }

    fn summarise(&self) -> MemberHealth {
        let severity = |report: &Option<Sickness>| report.as_ref().map(|sickness| sickness.severity);
        let sickness = self.0.iter().rev().min_by_key(|report| severity(report)).cloned().flatten();
        // One lost call must not send the work back to a sick member.
        let answered = self.0.iter().filter_map(severity).filter(|severity| *severity != Severity::Unreachable);
        MemberHealth { worst: answered.max().max(severity(&sickness)), sickness }
    }
}

/// The background task that follows the health of all members.
pub(crate) struct HealthMonitor {
    pub(crate) own_id: MemberId,
    pub(crate) own: OwnHealth,
    /// Whether this is a single server, whose ring is not in etcd.
    pub(crate) is_alone: bool,
    pub(crate) ring: RingHandle,
    pub(crate) members: Arc<LocalRingView>,
    pub(crate) remote: Arc<dyn MemberConnector>,
    pub(crate) clock: SharedClock,
}

impl HealthMonitor {
    /// Never returns. Call it after this process has joined the ring.
    pub(crate) async fn run(self) {
        futures::future::join(self.watch_etcd(), self.follow_members()).await;
    }

    async fn watch_etcd(&self) {
        if self.is_alone {
            return;
        }
        let check = Arc::new(HealthCheck::new("etcd", "keeping in contact", Severity::CutOff));
        self.own.add_checks([Arc::clone(&check)]);
        let test = || std::future::ready(self.ring.check_contact().map_err(str::to_owned));
        check.watch(&self.clock, ASK_EVERY, || true, test).await;
    }

    async fn follow_members(&self) {
        let mut known: BTreeMap<(MemberId, Ulid), Reports> = BTreeMap::new();
        loop {
            let began = self.clock.monotonic();
            self.members.close_old_connections();
            let snapshot = self.ring.snapshot();
            let live = snapshot.members().iter().filter(|seen| seen.healthy || seen.member.id == self.own_id);
            let members: Vec<&ClusterMemberRecord> = live.map(|seen| &*seen.member).collect();
            let answers = join_all(members.iter().map(|member| self.ask(member))).await;

            let mut earlier = std::mem::take(&mut known);
            for (member, report) in members.into_iter().zip(answers) {
                let key = (member.id.clone(), member.incarnation);
                let mut reports = earlier.remove(&key).unwrap_or_default();
                // An idle process would otherwise seem healthy in an outage, and get the work of all others.
                if let Some(cause) = reports.add(report) {
                    self.own.suspect(&cause);
                }
                known.insert(key, reports);
            }
            let health: HealthByMember =
                known.iter().map(|(key, reports)| (key.clone(), reports.summarise())).collect();
            self.ring.set_health(health);
            self.clock.sleep(ASK_EVERY.saturating_sub(self.clock.monotonic().saturating_sub(began))).await;
        }
    }

    async fn ask(&self, member: &ClusterMemberRecord) -> Option<Sickness> {
        if member.id == self.own_id {
            return self.own.sickness();
        }
        let detail = tokio::select! {
            biased;
            answer = self.remote.health(member) => match answer {
                Ok(report) => return report,
                Err(error) => error.message,
            },
            () = self.clock.sleep(ASK_EVERY) => format!("it does not answer within {ASK_EVERY:?}"),
        };
        Some(Sickness { severity: Severity::Unreachable, cause: "unreachable".to_owned(), detail })
    }
}

#[cfg(test)]
mod tests {
    use flamelake_runtime::health::Severity::{Failing, Slow, Unreachable};

    use super::*;

    fn summarise(severities: &[Option<Severity>]) -> (Option<Severity>, Option<Severity>) {
        let mut reports = Reports::default();
        for severity in severities {
            reports.add(severity.map(|severity| Sickness { severity, cause: String::new(), detail: String::new() }));
        }
        let health = reports.summarise();
        (health.sickness.map(|sickness| sickness.severity), health.worst)
    }

    #[test]
    fn a_member_is_sick_after_four_reports_and_takes_no_work_after_one() {
        assert_eq!(summarise(&[Some(Failing); 3]), (None, Some(Failing)));
        assert_eq!(summarise(&[Some(Slow), Some(Failing), Some(Failing), Some(Failing)]), (Some(Slow), Some(Failing)));
        assert_eq!(summarise(&[Some(Failing), None, None, None, None]), (None, None));
    }

    #[test]
    fn a_lost_call_does_not_count() {
        assert_eq!(summarise(&[Some(Unreachable); 3]), (None, None));
        assert_eq!(summarise(&[Some(Unreachable); 4]), (Some(Unreachable), Some(Unreachable)));
    }
}
