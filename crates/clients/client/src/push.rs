//! Profiles on their way to a server, as pprof by `push.v1`: those that the commands send, and those that a server takes of itself.

use bytes::Bytes;
use flamelake_api::push::v1::{PushRequest, PushResponse, RawProfileSeries, RawSample};
use flamelake_api::types::v1::LabelPair;
use flamelake_config::{Secret, without_passwords};
use uuid::Uuid;

use crate::{CallError, Client, ClientOptions};

/// The Connect method that stores pprof profiles.
pub const METHOD: &str = "push.v1.PusherService/Push";

/// A profile with its labels. It may be sent again: a server that has the id already does not store it twice.
pub fn series<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    profile: impl Into<Bytes>,
    id: Uuid,
) -> RawProfileSeries {
    let pair = |(name, value): (&str, &str)| LabelPair { name: name.to_owned(), value: value.to_owned() };
    let sample = RawSample { raw_profile: profile.into(), id: id.to_string() };
    RawProfileSeries { labels: labels.into_iter().map(pair).collect(), samples: vec![sample], annotations: Vec::new() }
}

impl Client {
    /// Returns once the server has stored all of it.
    pub async fn push(&self, request: &PushRequest) -> Result<(), CallError> {
        self.call::<PushResponse>(METHOD, request).await.map(drop)
    }
}

/// A server that this process pushes to by itself.
#[derive(Clone, Debug)]
pub struct PushClient(Client);

impl PushClient {
    /// An empty tenant or token is not sent.
    pub fn new(url: &str, tenant: &str, token: &Secret) -> anyhow::Result<Self> {
        // It would stand in every complaint.
        anyhow::ensure!(
            without_passwords(url) == url,
            "self-profiling.push-url holds a password: use self-profiling.push-token"
        );
        let options = ClientOptions {
            url: url.to_owned(),
            tenant: (!tenant.is_empty()).then(|| tenant.to_owned()),
            token: (!token.is_empty()).then(|| token.clone()),
            ..ClientOptions::default()
        };
        // Not as who happens to be signed in on this machine.
        Ok(Self(Client::new(&options)?))
    }

    /// Returns once the server has stored all of it.
    pub async fn push(&self, series: Vec<RawProfileSeries>) -> anyhow::Result<()> {
        Ok(self.0.push(&PushRequest { series }).await?)
    }
}
