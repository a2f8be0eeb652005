//! Sends the queries of the tools to a server over HTTP. `flamelake mcp` uses this transport.

use async_trait::async_trait;
use flamelake_client::Client;
use flamelake_config::without_passwords;
use http::{Method, header};

use crate::api::{Api, ApiError, Call, PARTIAL_HEADER, Reply, to_api_error};

/// The query API of a remote server.
pub(crate) struct Remote(pub(crate) Client);

#[async_trait]
impl Api for Remote {
    async fn call(&self, call: Call) -> Result<Reply, ApiError> {
        let request = match call {
            Call::Querier(method, message) => {
                let request = self.0.request(Method::POST, &format!("/querier.v1.QuerierService/{method}"));
                request.header(header::CONTENT_TYPE, "application/proto").body(message)
            }
            Call::Get(path) => self.0.request(Method::GET, &path),
            Call::Post(path, json) => {
                self.0.request(Method::POST, path).header(header::CONTENT_TYPE, "application/json").body(json)
            }
        };
        let response = request
            .send()
            .await
            .map_err(|error| ApiError(without_passwords(&self.0.connection_error(error).to_string())))?;
        let status = response.status();
        let missing = response.headers().get(PARTIAL_HEADER);
        let missing = missing.map(|text| String::from_utf8_lossy(text.as_bytes()).into_owned());
        let body = response
            .bytes()
            .await
            .map_err(|_| ApiError("the server's answer was incomplete: repeat the request".to_owned()))?;
        if status.is_success() { Ok(Reply { body, missing }) } else { Err(to_api_error(status.as_u16(), &body)) }
    }
}
