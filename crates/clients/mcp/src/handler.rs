//! The MCP server: it handles the requests of the protocol, and decides on whose behalf the tools run their queries.

use std::sync::Arc;

use flamelake_client::Client;
use flamelake_runtime::clock::SharedClock;
use futures::future::BoxFuture;
use http::request::Parts;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, ErrorData, GetPromptRequestParams,
    GetPromptResponse, Implementation, ListPromptsResult, ListResourcesResult, ListToolsResult, PaginatedRequestParams,
    ReadResourceRequestParams, ReadResourceResponse, ReadResourceResult, ServerCapabilities, ServerConfig, Tool,
};
use rmcp::service::RequestContext;
use rmcp::{RoleServer, ServerHandler, ServiceExt as _};

use crate::blocking::poll_blocking;
use crate::context::{Context, McpToolSettings};
use crate::error::ToolError;
use crate::local::LocalRoutes;
use crate::page::format_error;
use crate::{guide, tools};

/// Where the tools send their queries.
#[derive(Clone)]
pub(crate) enum Backend {
    /// The query routes of this process, called as the tenant of each MCP request.
    Local(Arc<LocalRoutes>),
    /// A remote server, called with the credentials of the user who started this process.
    Remote(Box<Client>, McpToolSettings),
}

/// Handles MCP requests. It is cheap to clone and keeps no state between requests.
#[derive(Clone)]
pub(crate) struct Handler {
    backend: Backend,
    clock: SharedClock,
}

/// Serves MCP on standard input and output until the assistant closes them. The tools query the server through `client`.
///
/// # Errors
/// Fails if the assistant does not complete the protocol's handshake, or if its messages cannot be read.
pub fn serve_mcp_on_stdio(
    client: Client,
    settings: McpToolSettings,
    clock: SharedClock,
) -> BoxFuture<'static, std::io::Result<()>> {
    let handler = Handler::new(Backend::Remote(Box::new(client), settings), clock);
    // The future is boxed so that calling crates do not compile the protocol code again.
    Box::pin(async move {
        let running = handler.serve((tokio::io::stdin(), tokio::io::stdout())).await.map_err(std::io::Error::other)?;
        running.waiting().await.map_err(std::io::Error::other)?;
        Ok(())
    })
}

impl Handler {
    pub(crate) fn new(backend: Backend, clock: SharedClock) -> Self {
        Self { backend, clock }
    }

    fn context(&self, request: &RequestContext<RoleServer>) -> Result<Context, ErrorData> {
        let (client, site) = match &self.backend {
            Backend::Remote(client, site) => (Client::clone(client), site.clone()),
            Backend::Local(routes) => {
                let parts = request.extensions.get::<Parts>();
                let parts = parts.ok_or_else(|| {
                    ErrorData::internal_error("the HTTP headers of the MCP request are unavailable", None)
                })?;
                (routes.client(parts), routes.site(parts))
            }
        };
        Ok(Context { client: client.with_fresh_warning_list(), site, now_ms: self.clock.unix_nanos() / 1_000_000 })
    }
}

impl ServerHandler for Handler {
    fn get_info(&self) -> ServerConfig {
        let capabilities = ServerCapabilities::builder().enable_tools().enable_resources().enable_prompts().build();
        ServerConfig::new(capabilities)
            .with_server_info(Implementation::new("flamelake", env!("CARGO_PKG_VERSION")).with_title("Flamelake"))
            .with_instructions(guide::INSTRUCTIONS)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(tools::list()))
    }

    fn get_tool(&self, name: &str) -> Option<Tool> {
        tools::list().into_iter().find(|tool| tool.name == name)
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let own = self.context(&context)?;
        let arguments = request.arguments.unwrap_or_default();
        let name = request.name.clone();
        let answer = poll_blocking(async move { tools::call(&name, arguments, &own).await }).await;
        let answer = answer.map_err(|_| ErrorData::internal_error("the tool stopped unexpectedly", None))?;
        let result = match answer {
            None => return Err(ErrorData::invalid_params(format!("unknown tool {:?}", request.name), None)),
            Some(Ok(answer)) => {
                let mut result = CallToolResult::success(vec![ContentBlock::text(answer.text)]);
                result.structured_content = Some(answer.json);
                result
            }
            // Return the tool's error as a tool result, so that the language model can correct its call. MCP clients hide protocol errors
            // from the model.
            Some(Err(error)) => error_result(&error),
        };
        Ok(result.into())
    }

    async fn list_resources(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListResourcesResult, ErrorData> {
        Ok(ListResourcesResult::with_all_items(vec![guide::resource()]))
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        _: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        if request.uri != guide::CONCEPTS_URI {
            return Err(ErrorData::resource_not_found(
                format!("unknown resource: the only resource is {}", guide::CONCEPTS_URI),
                None,
            ));
        }
        Ok(ReadResourceResult::new(vec![guide::contents()]).into())
    }

    async fn list_prompts(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListPromptsResult, ErrorData> {
        Ok(ListPromptsResult::with_all_items(guide::prompts()))
    }

    async fn get_prompt(
        &self,
        request: GetPromptRequestParams,
        _: RequestContext<RoleServer>,
    ) -> Result<GetPromptResponse, ErrorData> {
        let found = guide::prompt(&request.name, request.arguments.as_ref());
        found.map(Into::into).map_err(|error| ErrorData::invalid_params(error, None))
    }
}

fn error_result(error: &ToolError) -> CallToolResult {
    CallToolResult::error(vec![ContentBlock::text(format_error(error))])
}
