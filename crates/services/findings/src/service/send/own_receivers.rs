//! Lets a tenant list, set and remove its own receivers. No result and no error contains a part of a stored URL.

use std::future::ready;

use flamelake_config::{Limits, ReceiverHosts};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::DocumentUpdate;
use flamelake_wire::receivers::{OwnReceiver, OwnReceiverList, OwnReceiverRequest};

use super::filter::ReceiverFilter;
use super::own_store::{OwnReceivers, StoredReceiver};
use super::receiver::{Receiver, Receivers};
use crate::service::FindingsService;

/// Maximum number of a tenant's own receivers.
const RECEIVERS_MAX: usize = 10;
const NAME_CHARS_MAX: usize = 64;
const URL_BYTES_MAX: usize = 2048;

impl FindingsService {
    pub(crate) async fn list_own_receivers(&self, tenant: &TenantId) -> Result<OwnReceiverList, StatusError> {
        let own = self.read_own_receivers(tenant).await?;
        let limits = self.deps.limits.for_tenant(tenant);
        let configured = self.list_configured_receivers(tenant).await;
        let describe = |(name, stored): (String, StoredReceiver)| OwnReceiver {
            problem: configured.admit_own(&name, &stored, &limits, tenant).err().unwrap_or_default(),
            name,
            format: stored.format,
            kinds: stored.kinds,
            changed_at_ms: stored.changed_at_ms,
            changed_by: stored.changed_by,
        };
        Ok(OwnReceiverList {
            receivers: own.receivers.into_iter().map(describe).collect(),
            allowed_hosts: limits.findings_receiver_hosts.list(),
            known_kinds: ReceiverFilter::list_names().map(str::to_owned).collect(),
        })
    }

    /// Creates or replaces a receiver.
    pub(crate) async fn set_own_receiver(
        &self,
        tenant: &TenantId,
        name: &str,
        request: &OwnReceiverRequest,
        by: &str,
    ) -> Result<(), StatusError> {
        let limits = self.deps.limits.for_tenant(tenant);
        check_request(name, request, &limits.findings_receiver_hosts)?;
        let configured = self.list_configured_receivers(tenant).await;
        let wanted = StoredReceiver {
            url: request.url.trim().to_owned(),
            format: request.format.clone(),
            kinds: normalise_kinds(&request.kinds),
            changed_at_ms: self.now_ms(),
            changed_by: by.to_owned(),
        };
        let rules = Rules { tenant, limits: &limits, configured: &configured };
        let set = |mut own: OwnReceivers| {
            let changed = rules.set(&mut own, name, wanted.clone());
            ready(changed.map(|()| DocumentUpdate { new_content: Some(own), return_value: () }))
        };
        Box::pin(self.own_receivers_document().update(tenant, set)).await
    }

    pub(crate) async fn remove_own_receiver(&self, tenant: &TenantId, name: &str) -> Result<(), StatusError> {
        let remove = |own: &mut OwnReceivers| {
            let unknown = || StatusError::new(ErrorCode::NotFound, format!("the tenant has no own receiver {name:?}"));
            own.receivers.remove(name).map(drop).ok_or_else(unknown)
        };
        Box::pin(self.own_receivers_document().update_with(tenant, remove)).await
    }
}

/// What the operator has decided for a tenant.
struct Rules<'a> {
    tenant: &'a TenantId,
    limits: &'a Limits,
    configured: &'a Receivers,
}

impl Rules<'_> {
    fn set(&self, own: &mut OwnReceivers, name: &str, mut wanted: StoredReceiver) -> Result<(), StatusError> {
        let before = own.receivers.remove(name);
        if own.receivers.len() >= RECEIVERS_MAX {
            let why = format!("a tenant can have at most {RECEIVERS_MAX} own receivers: remove one first");
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        if wanted.url.is_empty() {
            let before = before.ok_or_else(|| StatusError::invalid_argument("a new receiver needs a URL"))?;
            wanted.url = before.url;
            if wanted.format.is_empty() {
                wanted.format = before.format;
            }
        }

        let invalid = |why| StatusError::invalid_argument(format!("cannot set the receiver {name:?}: {why}"));
        let receiver = self.admit(name, &wanted).map_err(invalid)?;
        let has_same_address = |(name, other): &(&String, &StoredReceiver)| {
            self.admit(name, other).is_ok_and(|other| other.address == receiver.address)
        };
        if let Some((twin, _)) = own.receivers.iter().find(has_same_address) {
            return Err(invalid(format!("the receiver {twin:?} has the same URL, so change its kinds instead")));
        }
        receiver.address.format.name().clone_into(&mut wanted.format);
        own.receivers.insert(name.to_owned(), wanted);
        Ok(())
    }

    fn admit(&self, name: &str, stored: &StoredReceiver) -> Result<Receiver, String> {
        self.configured.admit_own(name, stored, self.limits, self.tenant)
    }
}

fn check_request(name: &str, request: &OwnReceiverRequest, hosts: &ReceiverHosts) -> Result<(), StatusError> {
    if hosts.is_empty() {
        let why =
            "this tenant cannot set its own receivers: ask the operator to allow their hosts (findings_receiver_hosts)";
        return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
    }
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || " #-_.".contains(c)) && name.trim() == name;
    if !is_plain || !name.chars().any(char::is_alphanumeric) || name.chars().count() > NAME_CHARS_MAX {
        // The name is not repeated, because it may be a URL in the wrong place.
        return Err(StatusError::invalid_argument(format!(
            "the name of a receiver needs 1 to {NAME_CHARS_MAX} letters and digits, and may also contain spaces and # - _ ."
        )));
    }
    if request.url.len() > URL_BYTES_MAX {
        let why = format!("the URL of a receiver may have at most {URL_BYTES_MAX} bytes");
        return Err(StatusError::invalid_argument(why));
    }
    Ok(())
}

fn normalise_kinds(given: &[String]) -> Vec<String> {
    let mut kinds: Vec<String> = given.iter().map(|kind| kind.trim().to_ascii_lowercase()).collect();
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}
