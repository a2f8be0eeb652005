//! Implements Google's workload identity federation, whose credentials have the type `external_account`
//! (<https://google.aip.dev/auth/4117>). The `object_store` client does not support these credentials.
//!
//! A token from another identity provider is exchanged for a Google access token. If a service account is to be
//! impersonated, that token is then exchanged for the service account's token.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_runtime::clock::SharedClock;
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use object_store::client::{HttpClient, HttpConnector as _, HttpRequest, HttpRequestBody, ReqwestConnector};
use object_store::gcp::GcpCredential;
use object_store::{ClientOptions, CredentialProvider};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use url::form_urlencoded::Serializer;

use super::unusable;
use crate::StorageError;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
/// The token lifetime that is requested for a service account by default. It is also assumed if a response does not state a
/// lifetime.
const LIFETIME_SECONDS: u64 = 3600;
/// The lifetimes that Google grants.
const LIFETIMES_SECONDS: RangeInclusive<u64> = 600..=43_200;
/// Fields of the credentials that do not matter for access to a bucket.
const IRRELEVANT_FIELDS: [&str; 2] = ["type", "token_info_url"];
/// How long a token that is still valid stays in use after its renewal has failed, before the next attempt.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);
/// Maximum length of a response body in a message.
const BODY_CHARS_MAX: usize = 500;

type Failure = Box<dyn Error + Send + Sync>;

/// The file that `gcloud iam workload-identity-pools create-cred-config` writes.
#[derive(Deserialize)]
struct ExternalAccount {
    audience: String,
    subject_token_type: String,
    token_url: String,
    service_account_impersonation_url: Option<String>,
    #[serde(default)]
    service_account_impersonation: Impersonation,
    /// The project that is billed for the requests of a workforce pool.
    workforce_pool_user_project: Option<String>,
    credential_source: TokenSource,
    #[serde(flatten)]
    other_fields: BTreeMap<String, Value>,
}

impl ExternalAccount {
    fn lifetime_seconds(&self) -> u64 {
        self.service_account_impersonation.token_lifetime_seconds.unwrap_or(LIFETIME_SECONDS)
    }

    /// Lists the fields that would change something in Google's own libraries, but not here.
    fn list_ignored_fields(&self) -> Vec<&str> {
        let is_default = |name: &str, value: &Value| name == "universe_domain" && value == "googleapis.com";
        let fields = self.other_fields.iter().filter(|(name, value)| !is_default(name, value));
        fields.map(|(name, _)| name.as_str()).filter(|name| !IRRELEVANT_FIELDS.contains(name)).collect()
    }
}

#[derive(Default, Deserialize)]
struct Impersonation {
    token_lifetime_seconds: Option<u64>,
}

/// The file or URL from which the other identity provider's token is read.
#[derive(Deserialize)]
struct TokenSource {
    file: Option<String>,
    url: Option<String>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    #[serde(default)]
    format: TokenFormat,
    /// This field is set if the token would come from AWS. Such credentials are not supported, because their `url` does not return a token.
    environment_id: Option<String>,
}

#[derive(Default, Deserialize)]
struct TokenFormat {
    /// If set, the token is this field of a JSON object.
    subject_token_field_name: Option<String>,
}

/// Provides Google access tokens through workload identity federation, and renews each token after half of its lifetime.
pub(super) struct Federation {
    account: ExternalAccount,
    http: HttpClient,
    clock: SharedClock,
    current: Mutex<Option<CachedToken>>,
}

/// An access token. Its times are those of the monotonic clock.
struct CachedToken {
    credential: Arc<GcpCredential>,
    renew_at: Duration,
    expires_at: Duration,
}

impl Federation {
    /// Creates a provider from JSON credentials. Returns `None` if their type is not `external_account`.
    pub(super) fn from_credentials(
        credentials: &[u8],
        options: ClientOptions,
        clock: &SharedClock,
    ) -> Result<Option<Self>, StorageError> {
        let json: Value = serde_json::from_slice(credentials).unwrap_or_default();
        if json["type"] != "external_account" {
            return Ok(None);
        }
        let wrong =
            |why: &dyn fmt::Display| unusable(format!("Google credentials of the type external_account: {why}"));
        let account = ExternalAccount::deserialize(json).map_err(|error| wrong(&error))?;
        let source = &account.credential_source;
        if source.environment_id.is_some() || (source.file.is_none() && source.url.is_none()) {
            let why = "credential_source must be a file or a URL with a token: use the projected token of a Kubernetes \
                       service account, or the key of a Google service account";
            return Err(wrong(&why));
        }
        if !LIFETIMES_SECONDS.contains(&account.lifetime_seconds()) {
            let (least, most) = LIFETIMES_SECONDS.into_inner();
            return Err(wrong(&format!("token_lifetime_seconds must be from {least} to {most}")));
        }
        let fields = account.list_ignored_fields().join(", ");
        if !fields.is_empty() {
            tracing::warn!(fields, "these fields of the Google credentials are not supported, and have no effect");
        }
        // Allow plain HTTP, because the metadata services that issue a machine's token do not use TLS.
        let http =
            ReqwestConnector::default().connect(&options.with_allow_http(true)).map_err(|error| wrong(&error))?;
        Ok(Some(Self { account, http, clock: Arc::clone(clock), current: Mutex::default() }))
    }

    /// Reads the other identity provider's token from its file or URL. It is read again for each exchange, because it
    /// is short-lived too.
    async fn read_subject_token(&self) -> Result<String, Failure> {
        let source = &self.account.credential_source;
        let bytes = match &source.file {
            Some(file) => std::fs::read(Path::new(file)).map_err(|error| format!("read {file}: {error}"))?.into(),
            None => {
                let request = Request::get(source.url.as_deref().unwrap_or_default());
                let request = source.headers.iter().fold(request, |request, (name, value)| request.header(name, value));
                self.send(request.body(HttpRequestBody::empty())?).await?
            }
        };
        match &source.format.subject_token_field_name {
            Some(field) => text_of(&serde_json::from_slice(&bytes)?, field),
            None => Ok(str::from_utf8(&bytes)?.trim().to_owned()),
        }
    }

    /// Returns the form that asks Google for a token in exchange for `subject_token`.
    fn write_exchange_form(&self, subject_token: &str) -> String {
        let project = self.account.workforce_pool_user_project.as_ref().filter(|project| !project.is_empty());
        Serializer::new(String::new())
            .append_pair("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange")
            .append_pair("requested_token_type", "urn:ietf:params:oauth:token-type:access_token")
            .append_pair("scope", SCOPE)
            .append_pair("audience", &self.account.audience)
            .append_pair("subject_token_type", &self.account.subject_token_type)
            .append_pair("subject_token", subject_token)
            .extend_pairs(project.map(|project| ("options", json!({"userProject": project}).to_string())))
            .finish()
    }

    /// Returns a token for the bucket, and its lifetime in seconds.
    async fn fetch_token(&self) -> Result<(String, u64), Failure> {
        let form = self.write_exchange_form(&self.read_subject_token().await?);
        let request = Request::post(&self.account.token_url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let exchanged: Value = serde_json::from_slice(&self.send(request.body(form.into())?).await?)?;
        let token = text_of(&exchanged, "access_token")?;
        let Some(url) = &self.account.service_account_impersonation_url else {
            return Ok((token, exchanged["expires_in"].as_u64().unwrap_or(LIFETIME_SECONDS)));
        };
        let lifetime_seconds = self.account.lifetime_seconds();
        let body = json!({"scope": [SCOPE], "lifetime": format!("{lifetime_seconds}s")}).to_string();
        let request = Request::post(url)
            .header(CONTENT_TYPE, "application/json")
            .header(AUTHORIZATION, format!("Bearer {token}"));
        let impersonated: Value = serde_json::from_slice(&self.send(request.body(body.into())?).await?)?;
        Ok((text_of(&impersonated, "accessToken")?, lifetime_seconds))
    }

    async fn send(&self, request: HttpRequest) -> Result<Bytes, Failure> {
        let host = request.uri().host().unwrap_or_default().to_owned();
        let response = self.http.execute(request).await?;
        let status = response.status();
        let body = response.into_body().bytes().await?;
        if status.is_success() {
            return Ok(body);
        }
        let text: String = String::from_utf8_lossy(&body).chars().take(BODY_CHARS_MAX).collect();
        Err(format!(
            "{host} refused to issue a token for access to Google Cloud Storage (HTTP status {status}): {text}"
        )
        .into())
    }
}

fn text_of(json: &Value, field: &str) -> Result<String, Failure> {
    Ok(json[field].as_str().ok_or_else(|| format!("the field {field} with the token is missing"))?.to_owned())
}

#[async_trait::async_trait]
impl CredentialProvider for Federation {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let mut current = self.current.lock().await;
        let now = self.clock.monotonic();
        if let Some(token) = current.as_ref().filter(|token| now < token.renew_at) {
            return Ok(Arc::clone(&token.credential));
        }
        let source = match self.fetch_token().await {
            Ok((bearer, seconds)) => {
                let credential = Arc::new(GcpCredential { bearer });
                let lifetime = Duration::from_secs(seconds);
                let renew_at = now.saturating_add(lifetime / 2);
                let expires_at = now.saturating_add(lifetime);
                *current = Some(CachedToken { credential: Arc::clone(&credential), renew_at, expires_at });
                return Ok(credential);
            }
            Err(source) => source,
        };
        let now = self.clock.monotonic();
        let Some(token) = current.as_mut().filter(|token| now < token.expires_at) else {
            return Err(object_store::Error::Generic { store: "GCS", source });
        };
        tracing::warn!(error = %source, "cannot renew the token for Google Cloud Storage; the old one is used while it is valid");
        token.renew_at = token.expires_at.min(now + RENEWAL_PAUSE);
        Ok(Arc::clone(&token.credential))
    }
}

impl fmt::Debug for Federation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Federation").field("audience", &self.account.audience).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use flamelake_runtime::clock::SystemClock;

    use super::*;

    #[test]
    fn fields_without_an_effect_are_listed() {
        let account = ExternalAccount::deserialize(json!({
            "type": "external_account", "audience": "a", "subject_token_type": "jwt", "token_url": "u", "token_info_url": "u",
            "credential_source": {"file": "f"}, "universe_domain": "googleapis.com", "quota_project_id": "p", "client_id": "c",
        }));
        assert_eq!(account.unwrap().list_ignored_fields(), ["client_id", "quota_project_id"]);
    }

    #[tokio::test]
    async fn a_token_stays_in_use_while_it_is_valid_and_cannot_be_renewed() {
        // The renewal fails before it sends a request, because the file with the other provider's token is missing.
        let folder = tempfile::tempdir().unwrap();
        let account = json!({
            "type": "external_account", "audience": "a", "subject_token_type": "jwt", "token_url": "http://127.0.0.1:1/",
            "credential_source": {"file": folder.path().join("missing")},
        });
        let clock = SystemClock::shared();
        let federation = Federation::from_credentials(account.to_string().as_bytes(), ClientOptions::new(), &clock);
        let federation = federation.unwrap().unwrap();
        let due_token = |expires_at| CachedToken {
            credential: Arc::new(GcpCredential { bearer: "old".to_owned() }),
            renew_at: Duration::ZERO,
            expires_at,
        };

        *federation.current.lock().await = Some(due_token(Duration::MAX));
        assert_eq!(federation.get_credential().await.unwrap().bearer, "old");
        assert!(federation.current.lock().await.as_ref().unwrap().renew_at >= RENEWAL_PAUSE);
        *federation.current.lock().await = Some(due_token(Duration::ZERO));
        assert!(federation.get_credential().await.unwrap_err().to_string().contains("missing"));
    }
}
