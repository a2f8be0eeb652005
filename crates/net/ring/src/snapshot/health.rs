//! The rule by which sick members give up their work (docs/design/health.md).

use std::collections::BTreeMap;

use flamelake_runtime::health::{Severity, Sickness};
use ulid::Ulid;

use crate::member::{ClusterRole, MemberId};
use crate::snapshot::MemberStatus;

/// What the latest reports of a member say. The default is a healthy member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberHealth {
    /// The mildest of the reports. `None` if the member was healthy in any of them.
    pub sickness: Option<Sickness>,
    /// The gravest of the reports. The member takes over work only from members that are sicker than this.
    pub worst: Option<Severity>,
}

/// The health of members, by id and incarnation. A member that restarts begins as healthy.
pub type HealthByMember = BTreeMap<(MemberId, Ulid), MemberHealth>;

/// Relieves each sick member of the roles for which a member in better health can work.
pub(crate) fn relieve_sick_members(members: &mut [MemberStatus]) {
    for seen in members.iter_mut() {
        seen.relieved_roles.clear();
    }
    for role in ClusterRole::ALL {
        let can_work = |seen: &&MemberStatus| match role {
            ClusterRole::Ingester => seen.accepts_pushes(),
            _ => seen.accepts_work(role),
        };
        let peers = members.iter().filter(|seen| seen.member.has_role(role)).filter(can_work);
        let Some(best) = peers.map(|seen| seen.health.worst).min() else { continue };
        for seen in members.iter_mut().filter(|seen| seen.member.has_role(role)) {
            if seen.health.sickness.as_ref().map(|sickness| sickness.severity) > best {
                seen.relieved_roles.push(role);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flamelake_runtime::health::Severity::{CutOff, Failing, Slow};

    use super::*;
    use crate::fixtures::cluster;
    use crate::snapshot::RingSnapshot;

    /// Gives each member its mildest and its gravest report, and returns which members work as ingesters.
    fn find_working(reports: &[(Option<Severity>, Option<Severity>)], edit: fn(&mut [MemberStatus])) -> Vec<bool> {
        let mut members = Vec::new();
        for (member, (mildest, worst)) in cluster(reports.len(), &[]).into_iter().zip(reports) {
            let sickness = mildest.map(|severity| Sickness { severity, cause: String::new(), detail: String::new() });
            let mut seen = MemberStatus::new(Arc::new(member), true, false);
            seen.health = MemberHealth { sickness, worst: *worst };
            members.push(seen);
        }
        edit(&mut members);
        RingSnapshot::new(1, members).members().iter().map(MemberStatus::accepts_pushes).collect()
    }

    const HEALTHY: (Option<Severity>, Option<Severity>) = (None, None);
    const FAILING: (Option<Severity>, Option<Severity>) = (Some(Failing), Some(Failing));

    #[test]
    fn work_goes_to_the_healthiest_members() {
        assert_eq!(find_working(&[FAILING, HEALTHY, FAILING], |_| ()), [false, true, false]);
        let cut_off = (Some(CutOff), Some(CutOff));
        assert_eq!(find_working(&[cut_off, (Some(Slow), Some(Slow)), cut_off], |_| ()), [true, false, true]);
    }

    #[test]
    fn an_outage_of_all_members_moves_nothing_while_it_begins_or_lasts() {
        assert_eq!(find_working(&[FAILING, FAILING, (None, Some(Failing))], |_| ()), [true; 3]);
        assert_eq!(find_working(&[FAILING; 3], |_| ()), [true; 3]);
    }

    #[test]
    fn only_a_member_that_can_do_the_work_takes_it() {
        assert_eq!(find_working(&[FAILING, HEALTHY], |members| members[1].healthy = false), [true, false]);
        let read_only =
            |members: &mut [MemberStatus]| Arc::make_mut(&mut members[1].member).read_only_since_ms = Some(1);
        assert_eq!(find_working(&[FAILING, HEALTHY], read_only), [true, false]);
        let querier =
            |members: &mut [MemberStatus]| Arc::make_mut(&mut members[1].member).roles = vec![ClusterRole::Querier];
        assert!(find_working(&[FAILING, HEALTHY], querier)[0]);
    }
}
