//! Requests to all members for what each keeps in memory. They are rare and small, so they travel as JSON.

use async_trait::async_trait;
use flamelake_model::StatusError;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// What a request is about, which decides who gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The directory and usage, for all members.
    Admin = 1,
    /// Refusals, costs and cardinality, for distributors.
    Pushes = 2,
    /// The size of each tenant, for compactors.
    StoredBytes = 3,
}

/// Answers the requests of one topic.
#[async_trait]
pub trait Respondent: Send + Sync {
    /// Both are JSON.
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError>;
}

/// Reaches the respondents of all healthy members, including this process.
#[async_trait]
pub trait Inquiries: Send + Sync {
    /// Returns the name and the answer of each member. A member of an earlier release fails with `unimplemented`.
    async fn ask_in_json(&self, topic: Topic, request: Vec<u8>) -> Vec<(String, Result<Vec<u8>, StatusError>)>;
}

impl dyn Inquiries {
    /// Like [`Inquiries::ask_in_json`], with types.
    pub async fn ask<A: DeserializeOwned>(
        &self,
        topic: Topic,
        request: &impl Serialize,
    ) -> Vec<(String, Result<A, StatusError>)> {
        let answers = self.ask_in_json(topic, to_json(request)).await;
        answers.into_iter().map(|(member, answer)| (member, answer.and_then(|json| from_json(&json)))).collect()
    }
}

/// Encodes a request or an answer.
pub fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("strings, numbers and lists always serialise")
}

/// Decodes a request or an answer.
pub fn from_json<T: DeserializeOwned>(json: &[u8]) -> Result<T, StatusError> {
    serde_json::from_slice(json)
        .map_err(|error| StatusError::unimplemented(format!("another release wrote this message: {error}")))
}
