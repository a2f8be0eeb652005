//! The pushes that a server has recently refused, for messages that explain why a query finds nothing.

use flamelake_readings::amount::format_count_with_noun;
use flamelake_runtime::boxed;
use flamelake_wire::pushes::{PushOutcome, RefusalList, RefusedProfileTally};

use crate::Client;

/// The route that lists recently rejected pushes. Only processes that run a distributor serve it.
const DISCARDED_PATH: &str = "/api/v1/discarded";
/// Maximum number of refusals that a message names.
const NAMED_MAX: usize = 3;

/// The pushes that the server rejected in the last hour, newest first.
#[derive(Clone, Debug)]
pub struct RefusedPushes(Vec<RefusedProfileTally>);

impl RefusedPushes {
    /// Describes the pushed profiles that the server did not store, or returns `None` if it stored all. If `only_services` is not empty, the
    /// description covers only those services, and pushes whose service is unknown. `escape_untrusted` is applied to untrusted text.
    pub fn describe_unstored_profiles(
        &self,
        only_services: &[String],
        escape_untrusted: impl Fn(&str) -> String,
    ) -> Option<String> {
        let is_wanted = |name: &String| only_services.is_empty() || name.is_empty() || only_services.contains(name);
        let lost = self.0.iter().filter(|one| one.outcome != PushOutcome::Stored && is_wanted(&one.service_name));
        let mut sentences: Vec<String> =
            lost.clone().take(NAMED_MAX).map(|one| describe(one, &escape_untrusted)).collect();
        let more = lost.count() - sentences.len();
        sentences.extend((more > 0).then(|| format!("{DISCARDED_PATH} and the web UI list {more} more.")));
        (!sentences.is_empty()).then(|| sentences.join("\n"))
    }
}

fn describe(refusal: &RefusedProfileTally, quote: impl Fn(&str) -> String) -> String {
    let RefusedProfileTally { service_name, reason, profiles, message, remedy, .. } = refusal;
    let outcome = if refusal.outcome == PushOutcome::Refused { "refused" } else { "dropped" };
    let count = format_count_with_noun(profiles, "profile");
    let service = if service_name.is_empty() { "an unknown service".to_owned() } else { quote(service_name) };
    format!("In the last hour, the server {outcome} {count} of {service} ({reason}): {}. {remedy}", quote(message))
}

impl Client {
    /// Fetches the tenant's recently rejected pushes. They only add detail to a message, so any failure gives an empty
    /// list.
    #[boxed]
    pub async fn fetch_refused_pushes(&self) -> RefusedPushes {
        RefusedPushes(
            self.get_json(&DISCARDED_PATH[1..]).await.map(|list: RefusalList| list.recent).unwrap_or_default(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lost_profiles_of_the_wanted_services_are_named() {
        let one = |service: &str, outcome: &str| serde_json::json!({"time_ms": 1, "service_name": service, "reason": "r", "outcome": outcome, "profiles": 2, "message": "m", "remedy": "Fix."});
        let all =
            [one("a", "refused"), one("b", "stored"), one("c", "dropped"), one("d", "refused"), one("e", "refused")];
        let refusals = RefusedPushes(serde_json::from_value(serde_json::json!(all)).unwrap());
        let explain = |services: &[String]| refusals.describe_unstored_profiles(services, |text| format!("<{text}>"));
        assert_eq!(
            explain(&["a".to_owned()]).unwrap(),
            "In the last hour, the server refused 2 profiles of <a> (r): <m>. Fix."
        );
        assert_eq!(explain(&["b".to_owned()]), None);
        assert!(explain(&[]).unwrap().ends_with("\n/api/v1/discarded and the web UI list 1 more."));
    }
}
