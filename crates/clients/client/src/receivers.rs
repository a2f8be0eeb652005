//! The client for `/api/v1/findings/receivers`, with which a tenant manages its own receivers.

use bytes::Bytes;
use flamelake_runtime::boxed;
use flamelake_wire::receivers::{OwnReceiverList, OwnReceiverRequest, ReceiverTest};
use reqwest::Method;

use crate::{CallError, Client};

const PATH: &str = "api/v1/findings/receivers";

impl Client {
    /// Lists the tenant's own receivers.
    #[boxed]
    pub async fn list_own_receivers(&self) -> Result<OwnReceiverList, CallError> {
        self.get_json(PATH).await
    }

    /// Creates or replaces a receiver, and returns the new list.
    #[boxed]
    pub async fn set_own_receiver(
        &self,
        name: &str,
        request: &OwnReceiverRequest,
    ) -> Result<OwnReceiverList, CallError> {
        let body = serde_json::to_vec(request).map_err(anyhow::Error::from)?;
        let headers = [("content-type", "application/json")];
        self.decode_json_response(self.send(Method::PUT, &path_of(name), &headers, body.into()).await?)
    }

    /// Removes a receiver, and returns the new list.
    #[boxed]
    pub async fn remove_own_receiver(&self, name: &str) -> Result<OwnReceiverList, CallError> {
        self.decode_json_response(self.send(Method::DELETE, &path_of(name), &[], Bytes::new()).await?)
    }

    /// Makes the server send a test message to one receiver.
    #[boxed]
    pub async fn test_receiver(&self, name: &str) -> Result<ReceiverTest, CallError> {
        let path = format!("{}/test", path_of(name));
        self.decode_json_response(self.send(Method::POST, &path, &[], Bytes::new()).await?)
    }
}

fn path_of(name: &str) -> String {
    // The encoding of forms writes a space as a plus, which a path takes literally.
    let encoded: String = url::form_urlencoded::byte_serialize(name.as_bytes()).collect();
    format!("{PATH}/{}", encoded.replace('+', "%20"))
}
