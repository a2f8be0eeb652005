//! Per-tenant settings (`settings.v1.SettingsService`; `docs/formats/documents.md#settings`).

mod own_code;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::settings::v1;
use flamelake_model::{ErrorCode, StatusError, TenantId, TenantLives};
use flamelake_object_storage::{Bucket, VersionedTenantDocument};
use flamelake_query_model::stack_filter::{OWN_CODE_SETTING_PREFIX, StackFilter};
use flamelake_rpc::{MethodIdempotence, RpcRouter};
use flamelake_runtime::clock::SharedClock;
use serde::{Deserialize, Serialize};

const NAME_BYTES_MAX: usize = 128;
const VALUE_BYTES_MAX: usize = 64 << 10;
/// Maximum number of settings per tenant.
const SETTINGS_MAX: usize = 256;
/// The name of the setting that holds the URL template for traces. The web UI uses it to link to the tenant's tracing system.
const TRACE_URL_SETTING: &str = "trace-url";

/// The stored form of one setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredSetting {
    value: String,
    modified_at_ms: i64,
}

/// All settings of a tenant, by name.
#[derive(Debug, Default, Serialize, Deserialize)]
struct SettingsDocument {
    settings: BTreeMap<String, StoredSetting>,
}

/// The service that stores each tenant's settings. Cheap to clone.
#[derive(Clone, Debug)]
pub struct TenantSettingsService {
    store: VersionedTenantDocument<SettingsDocument>,
    clock: SharedClock,
    corrections: own_code::RecentCorrections,
    lives: TenantLives,
}

impl TenantSettingsService {
    /// Creates the service, which stores settings in `bucket`.
    pub fn new(bucket: Bucket, clock: SharedClock, tenant_lives: TenantLives) -> Self {
        Self {
            store: VersionedTenantDocument::new(bucket, SharedClock::clone(&clock), "settings", "settings"),
            clock,
            corrections: Arc::default(),
            lives: tenant_lives,
        }
    }

    #[cfg(test)]
    fn bucket(&self) -> &Bucket {
        self.store.bucket()
    }

    /// The methods on the public port.
    pub fn rpc_routes(&self) -> RpcRouter {
        let get = self.clone();
        let set = self.clone();
        let delete = self.clone();
        RpcRouter::new()
            .with_unary_method(
                "/settings.v1.SettingsService/Get",
                MethodIdempotence::Yes,
                move |context, _: v1::GetSettingsRequest| {
                    let settings = get.clone();
                    async move {
                        match context.tenants.find_owner_of_list("settings")? {
                            Some(tenant) => settings.get(tenant).await,
                            None => Ok(v1::GetSettingsResponse::default()),
                        }
                    }
                },
            )
            .with_unary_method("/settings.v1.SettingsService/Set", MethodIdempotence::No, move |context, request| {
                let settings = set.clone();
                async move { settings.set(context.tenants.require_single_tenant("settings")?, request).await }
            })
            .with_unary_method("/settings.v1.SettingsService/Delete", MethodIdempotence::No, move |context, request| {
                let settings = delete.clone();
                async move { settings.delete(context.tenants.require_single_tenant("settings")?, request).await }
            })
    }

    async fn get(&self, tenant: &TenantId) -> Result<v1::GetSettingsResponse, StatusError> {
        let stored = self.load(tenant).await?;
        Ok(v1::GetSettingsResponse {
            settings: stored.into_iter().map(|(name, stored)| setting(name, stored)).collect(),
        })
    }

    async fn load(&self, tenant: &TenantId) -> Result<BTreeMap<String, StoredSetting>, StatusError> {
        Ok(self.store.read_newest(tenant).await?.map(|(_, all)| all.settings).unwrap_or_default())
    }

    async fn set(
        &self,
        tenant: &TenantId,
        request: v1::SetSettingsRequest,
    ) -> Result<v1::SetSettingsResponse, StatusError> {
        let given =
            request.setting.ok_or_else(|| StatusError::invalid_argument("the request has no `setting` field"))?;
        check(&given)?;
        let now_ms = self.clock.unix_nanos() / 1_000_000;
        let modified_at_ms = if given.modified_at > 0 { given.modified_at } else { now_ms };
        let stored = StoredSetting { value: given.value, modified_at_ms };
        let change = |SettingsDocument { settings }: &mut SettingsDocument| {
            match settings.get(&given.name) {
                Some(before) if before.modified_at_ms > modified_at_ms => {
                    let why = format!(
                        "setting {:?} was changed after the request's modification time: read it again",
                        given.name
                    );
                    return Err(StatusError::new(ErrorCode::AlreadyExists, why));
                }
                None if settings.len() >= SETTINGS_MAX => {
                    let why = format!("the tenant has reached the limit of {SETTINGS_MAX} settings: delete one first");
                    return Err(StatusError::new(ErrorCode::ResourceExhausted, why));
                }
                _ => {}
            }
            settings.insert(given.name.clone(), stored.clone());
            Ok(())
        };
        self.store.update_with(tenant, change).await?;
        self.corrections.lock().remove(&self.lives.current(tenant));
        Ok(v1::SetSettingsResponse { setting: Some(setting(given.name, stored)) })
    }

    /// Deletes a setting. Succeeds even if it does not exist.
    async fn delete(
        &self,
        tenant: &TenantId,
        request: v1::DeleteSettingsRequest,
    ) -> Result<v1::DeleteSettingsResponse, StatusError> {
        if request.name.is_empty() {
            return Err(StatusError::invalid_argument("the field `name` is empty: set it to the setting to delete"));
        }
        if self.load(tenant).await?.contains_key(&request.name) {
            self.store
                .update_with(tenant, |all| {
                    all.settings.remove(&request.name);
                    Ok(())
                })
                .await?;
            self.corrections.lock().remove(&self.lives.current(tenant));
        }
        Ok(v1::DeleteSettingsResponse {})
    }
}

fn check(setting: &v1::Setting) -> Result<(), StatusError> {
    let bytes = setting.name.len();
    if bytes == 0 || bytes > NAME_BYTES_MAX {
        let why = format!("the name of the setting has {bytes} bytes; 1 to {NAME_BYTES_MAX} are allowed");
        return Err(StatusError::invalid_argument(why));
    }
    let bytes = setting.value.len();
    if bytes > VALUE_BYTES_MAX {
        let why = format!("the value of the setting has {bytes} bytes; {VALUE_BYTES_MAX} are allowed");
        return Err(StatusError::invalid_argument(why));
    }
    if setting.name.starts_with(OWN_CODE_SETTING_PREFIX) {
        StackFilter::parse_own_code_setting(&setting.value)?;
    }
    let is_web_address = ["http://", "https://"].iter().any(|scheme| setting.value.starts_with(scheme));
    if setting.name == TRACE_URL_SETTING && !(is_web_address && setting.value.contains("{traceId}")) {
        return Err(StatusError::invalid_argument(
            "invalid value for the setting `trace-url`: the trace URL must begin with http:// or https://, and contain {traceId}",
        ));
    }
    Ok(())
}

fn setting(name: String, stored: StoredSetting) -> v1::Setting {
    v1::Setting { name, value: stored.value, modified_at: stored.modified_at_ms }
}
