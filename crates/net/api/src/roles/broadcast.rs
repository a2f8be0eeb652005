//! Requests that are broadcast to the processes of a cluster, to collect state that each keeps in memory. These requests are rare and
//! small, so they are encoded as JSON.

use async_trait::async_trait;
use flamelake_model::StatusError;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The subject of a broadcast request, which determines the members that receive it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClusterBroadcastTopic {
    /// Requests about the tenants and tokens that the admin API manages, and about usage counters. Sent to all processes.
    Admin = 1,
    /// Requests for statistics about pushes: which were refused, their costs, and the cardinality of their labels. Sent to distributors.
    Pushes = 2,
    /// Requests for the total size of each tenant's stored blocks. Sent to compactors.
    StoredBytes = 3,
    /// Requests for how far the checks for findings have got. Sent to queriers.
    Checks = 4,
    /// Requests that list or cancel the queries of clients. Sent to queriers.
    Queries = 5,
}

/// One cluster member's response to a broadcast request.
#[derive(Debug)]
pub struct MemberResponse<Body> {
    /// The name of the member.
    pub member: String,
    /// The decoded response, or the reason why the request to this member failed.
    pub result: Result<Body, StatusError>,
}

/// Answers the requests of one topic.
#[async_trait]
pub trait ClusterBroadcastHandler: Send + Sync {
    /// Handles a JSON-encoded request and returns the JSON-encoded response.
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError>;
}

/// Broadcasts a request to all healthy processes of the cluster, including this one.
#[async_trait]
pub trait ClusterBroadcaster: Send + Sync {
    /// Sends a JSON request and returns each member's name and response. A member that runs an older release fails with `unimplemented`.
    async fn ask_in_json(
        &self,
        topic: ClusterBroadcastTopic,
        request: Vec<u8>,
    ) -> Vec<(String, Result<Vec<u8>, StatusError>)>;
}

impl dyn ClusterBroadcaster {
    /// Like [`ClusterBroadcaster::ask_in_json`], but serialises the request and deserialises the responses.
    pub async fn broadcast<Body: DeserializeOwned>(
        &self,
        topic: ClusterBroadcastTopic,
        request: &impl Serialize,
    ) -> Vec<MemberResponse<Body>> {
        let answers = self.ask_in_json(topic, encode_cluster_message_as_json(request)).await;
        answers
            .into_iter()
            .map(|(member, answer)| MemberResponse {
                member,
                result: answer.and_then(|json| decode_cluster_message_from_json(&json)),
            })
            .collect()
    }
}

/// Encodes a broadcast request, or a response to one, as JSON.
pub fn encode_cluster_message_as_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("strings, numbers and lists always serialise")
}

/// Decodes a broadcast request, or a response to one, from JSON.
pub fn decode_cluster_message_from_json<T: DeserializeOwned>(json: &[u8]) -> Result<T, StatusError> {
    serde_json::from_slice(json).map_err(|error| {
        StatusError::unimplemented(format!(
            "cannot decode a message from another cluster member, which probably runs a different release: {error}"
        ))
    })
}
