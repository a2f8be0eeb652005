//! An agent that repeats its pushes. It does not wait for a slow response, so an earlier attempt can be stored after a later one.

use std::time::Duration;

use flamelake_api::roles::AppendRequest;
use flamelake_model::TenantId;
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::layout::Layout;
use crate::step::AgentPush;

const RETRIES_MAX: u32 = 3;
/// How often the acknowledgement of a push does not reach the agent.
const LOST_RESPONSE_CHANCE: f64 = 0.3;

/// Returns the name of the function that identifies a profile in query results.
pub(crate) fn name_profile(tenant: &str, number: u32) -> String {
    format!("{tenant}-{number}")
}

impl AgentPush {
    /// Picks the time until the agent retries. Most are shorter than the server's own timeouts, and some outlast a change of the ring.
    pub(crate) fn draw_timeout(rng: &mut StdRng) -> Duration {
        let longest_ms = if rng.random_bool(0.6) { 8000 } else { 40_000 };
        Duration::from_millis(rng.random_range(1000..longest_ms))
    }

    pub(crate) fn list_names(&self) -> Vec<String> {
        self.frames.iter().map(|(number, _)| name_profile(self.tenant, *number)).collect()
    }

    pub(crate) fn to_request(&self, layout: Layout) -> AppendRequest {
        let tenant = TenantId::parse(self.tenant).expect("the simulated tenant names are valid");
        let encode = |&(number, service): &(u32, &str)| {
            layout.encode_profile(&name_profile(self.tenant, number), number, service)
        };
        let mut request = AppendRequest::new(tenant, self.frames.iter().map(encode).collect());
        for (profile, (number, _)) in request.frames.iter_mut().zip(&self.frames) {
            // The key 0 is that of a distributor which sends none.
            profile.shard_key = u64::from(number % 4);
        }
        request
    }

    /// Returns the next attempt, which goes to the other front-end process.
    pub(crate) fn into_retry(self, is_acknowledged: bool, rng: &mut StdRng) -> Option<Self> {
        let has_response = is_acknowledged && !rng.random_bool(LOST_RESPONSE_CHANCE);
        let front = if self.front == "f0" { "f1" } else { "f0" }.to_owned();
        (!has_response && self.retries < RETRIES_MAX).then(|| Self { front, retries: self.retries + 1, ..self })
    }
}
