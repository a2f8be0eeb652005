//! Sends the queries of the tools to a server over HTTP. `flamelake mcp` uses this transport.

use async_trait::async_trait;
use flamelake_client::Client;
use flamelake_client::readings::{FORM_TYPE, READINGS_PATH};
use flamelake_config::without_passwords;
use http::{Method, header};

use crate::api::{Api, ApiError, Call, Reply};

/// The query API of a remote server.
pub(crate) struct Remote(pub(crate) Client);

#[async_trait]
impl Api for Remote {
    async fn call(&self, call: Call) -> Result<Reply, ApiError> {
        let is_readings = matches!(call, Call::Readings(_));
        let request = match call {
            Call::Querier(method, message) => {
                let request = self.0.request(Method::POST, &format!("/querier.v1.QuerierService/{method}"));
                request.header(header::CONTENT_TYPE, "application/proto").body(message)
            }
            Call::Get(path) => self.0.request(Method::GET, &path),
            Call::Post(path, json) => {
                self.0.request(Method::POST, path).header(header::CONTENT_TYPE, "application/json").body(json)
            }
            Call::Readings(form) => {
                self.0.request(Method::POST, READINGS_PATH).header(header::CONTENT_TYPE, FORM_TYPE).body(form)
            }
        };
        let response = request
            .send()
            .await
            .map_err(|error| ApiError(without_passwords(&self.0.connection_error(error).to_string())))?;
        let (status, headers) = (response.status(), response.headers().clone());
        let body = response
            .bytes()
            .await
            .map_err(|_| ApiError("the server's answer was incomplete: repeat the request".to_owned()))?;
        Reply::of(status.as_u16(), &headers, body, is_readings)
    }
}
