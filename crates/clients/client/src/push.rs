//! Sends pprof profiles with `push.v1`, for the commands and for a server that profiles itself.

use bytes::Bytes;
use flamelake_api::push::v1::{PushRequest, PushResponse, RawProfileSeries, RawSample};
use flamelake_api::types::v1::LabelPair;
use flamelake_config::{Secret, mask_url_credentials};
use flamelake_runtime::boxed;
use uuid::Uuid;

use crate::{CallError, Client, ClientOptions};

/// The Connect method that stores pprof profiles.
pub const PUSH_METHOD: &str = "push.v1.PusherService/Push";

/// Wraps a profile and its labels for a push. It is safe to send it again, because the server stores each ID only once.
pub fn build_push_series<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    profile: impl Into<Bytes>,
    id: Uuid,
) -> RawProfileSeries {
    let pair = |(name, value): (&str, &str)| LabelPair { name: name.to_owned(), value: value.to_owned() };
    let sample = RawSample { raw_profile: profile.into(), id: id.to_string() };
    RawProfileSeries { labels: labels.into_iter().map(pair).collect(), samples: vec![sample], annotations: Vec::new() }
}

impl Client {
    /// Pushes profiles, and returns once the server has stored all of them.
    #[boxed]
    pub async fn push(&self, request: &PushRequest) -> Result<(), CallError> {
        self.call_connect_method::<PushResponse>(PUSH_METHOD, request).await.map(drop)
    }
}

/// The client with which a server pushes its own profiles.
#[derive(Clone, Debug)]
pub struct PushClient(Client);

impl PushClient {
    /// Creates a client from the settings of self-profiling. An empty tenant or token is not sent.
    pub fn new(url: &str, tenant: &str, token: &Secret) -> anyhow::Result<Self> {
        // The URL appears in error messages, so a password in it would end up in the server logs.
        anyhow::ensure!(
            mask_url_credentials(url) == url,
            "self-profiling.push-url holds a password, which would appear in the server logs: use self-profiling.push-token instead"
        );
        let options = ClientOptions {
            url: url.to_owned(),
            tenant: (!tenant.is_empty()).then(|| tenant.to_owned()),
            token: (!token.is_empty()).then(|| token.clone()),
            ..ClientOptions::default()
        };
        // Use only the configured token, never a session that `flamelake login` saved on this machine.
        Ok(Self(Client::new(&options)?))
    }

    /// Pushes profiles, and returns once the server has stored all of them.
    #[boxed]
    pub async fn push(&self, series: Vec<RawProfileSeries>) -> anyhow::Result<()> {
        Ok(self.0.push(&PushRequest { series }).await?)
    }
}
