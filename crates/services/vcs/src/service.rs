//! Implements `vcs.v1.VCSService` on the public port. It decrypts and issues the users' session cookies, calls GitHub, and converts the
//! results to response messages.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flamelake_api::vcs::v1;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_rpc::{MethodIdempotence, RequestContext, ResponseWithHeaders, RpcRouter};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::metrics::Metric as _;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::{HeaderMap, HeaderName};
use prometheus::{IntCounterVec, Registry};

use crate::config::VcsConfig;
use crate::error::VcsError;
use crate::github::{Commit, Github};
use crate::repository::{Repository, reference};
use crate::session::{self, Session, SessionCipher};
use crate::source_path::{FileRequest, candidate_locations};

const FEATURE_NAME: &str = "the source code view";
/// The maximum number of commits in one request.
const COMMITS_MAX: usize = 100;
/// How many commits of one request are fetched concurrently.
const COMMITS_AT_ONCE: usize = 4;
const CODE_BYTES_MAX: usize = 1024;
/// A proxy that terminates TLS reports the original scheme in this header.
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// The dependencies of [`SourceCodeService`].
#[derive(Clone, Debug)]
pub struct SourceCodeServiceDeps {
    /// The clock that decides when sessions expire.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

/// The source code service. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SourceCodeService {
    enabled: Option<EnabledVcs>,
}

/// The state of the service when it is enabled.
#[derive(Clone, Debug)]
struct EnabledVcs {
    github: Github,
    sealer: std::sync::Arc<SessionCipher>,
    clock: SharedClock,
}

impl SourceCodeService {
    /// Creates the service for the configured GitHub App. Without an app, every method responds with `unimplemented`.
    pub fn new(config: &VcsConfig, deps: SourceCodeServiceDeps) -> Result<Self, VcsError> {
        if !config.is_enabled()? {
            return Ok(Self { enabled: None });
        }
        let requests = IntCounterVec::named(
            "flamelake_vcs_requests_total",
            "Requests to GitHub, by operation and outcome.",
            &["operation", "outcome"],
        )
        .exported_to(&deps.registry);
        let github = Github::new(config, SharedClock::clone(&deps.clock), requests)?;
        let sealer = std::sync::Arc::new(SessionCipher::new(config.session_secret.clone()));
        Ok(Self { enabled: Some(EnabledVcs { github, sealer, clock: deps.clock }) })
    }

    /// Returns the RPC methods for the public port.
    pub fn rpc_routes(&self) -> RpcRouter {
        let app = self.clone();
        let log_in = self.clone();
        let renew = self.clone();
        let file = self.clone();
        let commit = self.clone();
        let commits = self.clone();
        RpcRouter::new()
            .with_unary_method(
                "/vcs.v1.VCSService/GithubApp",
                MethodIdempotence::Yes,
                move |_, _: v1::GithubAppRequest| {
                    let vcs = app.clone();
                    async move { Ok(vcs.enabled()?.app()) }
                },
            )
            .with_unary_method_returning_headers(
                "/vcs.v1.VCSService/GithubLogin",
                MethodIdempotence::No,
                move |context, request| {
                    let vcs = log_in.clone();
                    async move { vcs.enabled()?.log_in(&context, request).await }
                },
            )
            .with_unary_method_returning_headers(
                "/vcs.v1.VCSService/GithubRefresh",
                MethodIdempotence::No,
                move |context, _: v1::GithubRefreshRequest| {
                    let vcs = renew.clone();
                    async move { vcs.enabled()?.renew(&context).await }
                },
            )
            .with_unary_method("/vcs.v1.VCSService/GetFile", MethodIdempotence::Yes, move |context, request| {
                let vcs = file.clone();
                async move { vcs.enabled()?.file(&context, request).await }
            })
            .with_unary_method("/vcs.v1.VCSService/GetCommit", MethodIdempotence::Yes, move |context, request| {
                let vcs = commit.clone();
                async move { vcs.enabled()?.commit(&context, request).await }
            })
            .with_unary_method("/vcs.v1.VCSService/GetCommits", MethodIdempotence::Yes, move |context, request| {
                let vcs = commits.clone();
                async move { vcs.enabled()?.commits(&context, request).await }
            })
    }

    fn enabled(&self) -> Result<&EnabledVcs, StatusError> {
        self.enabled.as_ref().ok_or_else(|| {
            StatusError::unimplemented(
                "the source code view is off: ask the operator to set vcs.github.client-id, vcs.github.client-secret and vcs.github.session-secret",
            )
        })
    }
}

impl EnabledVcs {
    fn app(&self) -> v1::GithubAppResponse {
        v1::GithubAppResponse {
            client_id: self.github.client_id().to_owned(),
            callback_url: self.github.callback_url().to_owned(),
        }
    }

    async fn log_in(
        &self,
        context: &RequestContext,
        request: v1::GithubLoginRequest,
    ) -> Result<ResponseWithHeaders<v1::GithubLoginResponse>, StatusError> {
        let tenant = context.tenants.require_single_tenant(FEATURE_NAME)?;
        let code = request.authorization_code;
        if code.is_empty() || code.len() > CODE_BYTES_MAX {
            return Err(StatusError::invalid_argument(
                "authorizationCode is empty or too long: send the code from the GitHub login",
            ));
        }
        let issued = self.issue_session(tenant, &self.github.log_in(&code).await?, &context.headers)?;
        let message = v1::GithubLoginResponse {
            cookie: issued.cookie,
            token: issued.token,
            token_expires_at: issued.expires_at_ms,
            refresh_token_expires_at: issued.refresh_expires_at_ms,
        };
        Ok(ResponseWithHeaders { message, headers: issued.headers })
    }

    async fn renew(
        &self,
        context: &RequestContext,
    ) -> Result<ResponseWithHeaders<v1::GithubRefreshResponse>, StatusError> {
        let (tenant, session) = self.session(context)?;
        let issued = self.issue_session(tenant, &self.github.renew(&session).await?, &context.headers)?;
        let message = v1::GithubRefreshResponse {
            cookie: issued.cookie,
            token: issued.token,
            token_expires_at: issued.expires_at_ms,
            refresh_token_expires_at: issued.refresh_expires_at_ms,
        };
        Ok(ResponseWithHeaders { message, headers: issued.headers })
    }

    async fn file(
        &self,
        context: &RequestContext,
        request: v1::GetFileRequest,
    ) -> Result<v1::GetFileResponse, StatusError> {
        let session = self.valid_session(context)?;
        let requested = FileRequest {
            repository: Repository::parse(&request.repository_url, &self.github.url)?,
            reference: reference(&request.r#ref)?,
            local_path: request.local_path,
            root_path: request.root_path,
        };
        let mut missing =
            StatusError::new(ErrorCode::NotFound, "the file path does not map to any location in the repository");
        for location in candidate_locations(&requested)? {
            match self.github.file(&session, &location).await {
                Ok((content, url)) => return Ok(v1::GetFileResponse { content: STANDARD.encode(content), url }),
                Err(error) if error.code == ErrorCode::NotFound => missing = error,
                Err(error) => return Err(error),
            }
        }
        Err(missing)
    }

    async fn commit(
        &self,
        context: &RequestContext,
        request: v1::GetCommitRequest,
    ) -> Result<v1::GetCommitResponse, StatusError> {
        let session = self.valid_session(context)?;
        let repository = Repository::parse(&request.repository_url, &self.github.url)?;
        let commit = self.github.commit(&session, &repository, &reference(&request.r#ref)?).await?;
        let Commit { sha, message, date, url, login, avatar_url } = commit;
        let author = Some(v1::CommitAuthor { login, avatar_url });
        Ok(v1::GetCommitResponse { message, author, date, sha, url })
    }

    /// Returns the commits that exist, in the requested order.
    async fn commits(
        &self,
        context: &RequestContext,
        request: v1::GetCommitsRequest,
    ) -> Result<v1::GetCommitsResponse, StatusError> {
        let session = self.valid_session(context)?;
        let repository = Repository::parse(&request.repository_url, &self.github.url)?;
        if request.refs.len() > COMMITS_MAX {
            let why = format!("the request has {} refs, but at most {COMMITS_MAX} are allowed", request.refs.len());
            return Err(StatusError::invalid_argument(why));
        }
        let references = request.refs.iter().map(|text| reference(text)).collect::<Result<Vec<_>, _>>()?;
        let found: Vec<Option<Commit>> = stream::iter(references)
            .map(|reference| {
                let github = self.github.clone();
                let session = session.clone();
                let repository = repository.clone();
                async move {
                    match github.commit(&session, &repository, &reference).await {
                        Ok(commit) => Ok(Some(commit)),
                        Err(error) if error.code == ErrorCode::NotFound => Ok(None),
                        Err(error) => Err(error),
                    }
                }
            })
            .buffered(COMMITS_AT_ONCE)
            .try_collect()
            .await?;
        let info = |Commit { sha, message, date, url, login, avatar_url }| v1::CommitInfo {
            message,
            author: Some(v1::CommitAuthor { login, avatar_url }),
            date,
            sha,
            url,
        };
        Ok(v1::GetCommitsResponse { commits: found.into_iter().flatten().map(info).collect() })
    }

    fn session<'a>(&self, context: &'a RequestContext) -> Result<(&'a TenantId, Session), StatusError> {
        let tenant = context.tenants.require_single_tenant(FEATURE_NAME)?;
        let sealed = session::from_headers(&context.headers)?;
        let opened = self.sealer.open(tenant, sealed)?;
        Ok((tenant, opened.ok_or_else(|| unauthenticated("the session does not belong to this tenant: log in again"))?))
    }

    fn valid_session(&self, context: &RequestContext) -> Result<Session, StatusError> {
        let (_, session) = self.session(context)?;
        let now_ms = self.clock.unix_nanos() / 1_000_000;
        if session.expires_at_ms != 0 && session.expires_at_ms <= now_ms {
            return Err(unauthenticated("the session has ended: call GithubRefresh, or log in again"));
        }
        Ok(session)
    }

    fn issue_session(
        &self,
        tenant: &TenantId,
        session: &Session,
        headers: &HeaderMap,
    ) -> Result<IssuedSession, StatusError> {
        let token = self.sealer.seal(tenant, session)?;
        let now_ms = self.clock.unix_nanos() / 1_000_000;
        let ends_at_ms = session.expires_at_ms.max(session.refresh_expires_at_ms);
        let seconds = (ends_at_ms > 0).then(|| (ends_at_ms - now_ms).max(0) / 1000);
        let cookie = session::cookie(&token, seconds);
        let is_https =
            headers.get(FORWARDED_PROTO).is_some_and(|proto| proto.as_bytes().eq_ignore_ascii_case(b"https"));
        Ok(IssuedSession {
            headers: session::set_cookie(&cookie, is_https)?,
            cookie,
            token,
            expires_at_ms: session.expires_at_ms,
            refresh_expires_at_ms: session.refresh_expires_at_ms,
        })
    }
}

/// An encrypted session, in the forms in which the client receives it: as a header, a cookie and a token.
struct IssuedSession {
    headers: HeaderMap,
    cookie: String,
    token: String,
    expires_at_ms: i64,
    refresh_expires_at_ms: i64,
}

fn unauthenticated(why: &str) -> StatusError {
    StatusError::new(ErrorCode::Unauthenticated, why)
}
