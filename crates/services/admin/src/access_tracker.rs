//! Tracks when each token was last used, and which clients were refused recently. Both lists are bounded, because unauthenticated clients
//! can send requests too.

use std::collections::BTreeMap;

use flamelake_auth::{AccessAttempt, to_fingerprint};
use flamelake_model::HOUR_MS;
use flamelake_wire::admin::{AccessDenialKey, AccessDenialTally};

const SENDERS_MAX: usize = 1000;
const USES_MAX: usize = 200_000;
const TEXT_BYTES_MAX: usize = 200;

/// The time and client address of each token's last request, keyed by the token's [fingerprint](to_fingerprint). Releases up to 0.3.0 used
/// the token's name as the key.
pub(crate) type LastTokenUses = BTreeMap<String, (i64, String)>;

pub(crate) fn merge_uses(uses: &mut LastTokenUses, more: LastTokenUses) {
    for (name, last) in more {
        let known = uses.entry(name).or_default();
        *known = std::mem::take(known).max(last);
    }
}

#[derive(Debug, Default)]
pub(crate) struct AccessTracker {
    /// The time and the client address of each token's last request, keyed by the hash of the token.
    uses: BTreeMap<String, (i64, String)>,
    /// For each refused client, the time of its last request and the number of its requests.
    refused: BTreeMap<AccessDenialKey, (i64, u64)>,
}

impl AccessTracker {
    pub(crate) fn note(&mut self, attempt: AccessAttempt<'_>, now_ms: i64) {
        let shorten = |text: &str| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
        if let Some(reason) = attempt.refusal {
            let [token, address, tenant, reason] =
                [attempt.token, &attempt.address, attempt.tenant, reason].map(shorten);
            self.add(AccessDenialTally {
                sender: AccessDenialKey { token, address, tenant, reason },
                last_at_ms: now_ms,
                requests: 1,
            });
        } else if let Some(last) = self.uses.get_mut(attempt.sha256) {
            *last = (now_ms, attempt.address);
        } else if !attempt.sha256.is_empty() && self.uses.len() < USES_MAX {
            self.uses.insert(attempt.sha256.to_owned(), (now_ms, attempt.address));
        }
    }

    pub(crate) fn list_uses(&self) -> LastTokenUses {
        self.uses.iter().map(|(sha256, last)| (to_fingerprint(sha256), last.clone())).collect()
    }

    pub(crate) fn add(&mut self, AccessDenialTally { sender, last_at_ms, requests }: AccessDenialTally) {
        let known = self.refused.entry(sender).or_default();
        *known = (known.0.max(last_at_ms), known.1 + requests);
        if self.refused.len() > SENDERS_MAX {
            // When the list of refused clients is full, keep recent clients with a known token first. A flood of anonymous requests then
            // does not displace misconfigured agents.
            let mut all: Vec<_> = std::mem::take(&mut self.refused).into_iter().collect();
            all.sort_by_key(|(sender, (at_ms, _))| (*at_ms < last_at_ms - HOUR_MS, sender.token.is_empty(), -at_ms));
            self.refused = all.into_iter().take(SENDERS_MAX * 3 / 4).collect();
        }
    }

    /// Lists the senders that were refused in the last hour, the newest first.
    pub(crate) fn list_refused(&self, now_ms: i64) -> Vec<AccessDenialTally> {
        let recent = self.refused.iter().filter(|(_, (at_ms, _))| *at_ms >= now_ms - HOUR_MS);
        let mut all: Vec<_> = recent
            .map(|(sender, &(last_at_ms, requests))| AccessDenialTally { sender: sender.clone(), last_at_ms, requests })
            .collect();
        all.sort_by_key(|refused| -refused.last_at_ms);
        all
    }
}
