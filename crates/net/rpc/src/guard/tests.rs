//! Tests of the responses to refused requests, and of who may operate a server that requires no tokens.

use flamelake_auth::{AccessRight, RequiredAccess, TokenlessAdminAccess, VisibleTenants};
use prometheus::Registry;

use super::*;
use crate::caller::TrustedUser;

fn access(path: &str) -> RequiredAccess {
    match path {
        "/open" => RequiredAccess::Open,
        "/push" => RequiredAccess::Needs(AccessRight::Push),
        "/query" => RequiredAccess::Needs(AccessRight::Query),
        "/settings" => RequiredAccess::Needs(AccessRight::WriteSettings),
        "/delete" => RequiredAccess::Needs(AccessRight::Delete),
        _ => RequiredAccess::Needs(AccessRight::Admin),
    }
}

#[test]
fn a_script_is_not_answered_by_the_window_of_the_browser() {
    let challenge_for = |method: Method, headers: &HeaderMap| {
        error_response(StatusError::new(ErrorCode::Unauthenticated, "x"), &method, headers).headers()
            [header::WWW_AUTHENTICATE]
            .clone()
    };
    let challenge_for_get = |headers: &HeaderMap| challenge_for(Method::GET, headers);
    let script = [(header::HeaderName::from_static("x-requested-with"), HeaderValue::from_static("XMLHttpRequest"))];
    assert_eq!(challenge_for_get(&HeaderMap::new()), "Basic realm=\"flamelake\"");
    assert_eq!(challenge_for_get(&script.into_iter().collect()), "Bearer realm=\"flamelake\"");
    // After a `Basic` challenge, the browser would remember the password and attach it to later POST requests by itself.
    assert_eq!(challenge_for(Method::POST, &HeaderMap::new()), "Bearer realm=\"flamelake\"");
}

/// Sends a request from `address` to a port without tokens. Returns the status, and whether all tenants are visible.
async fn without_tokens(
    guard: &AccessGuard,
    address: &str,
    method: Method,
    path: &str,
    header: Option<(&str, &str)>,
) -> (u16, bool) {
    use axum::extract::State;
    use axum::routing::any;
    use tower::ServiceExt as _;

    let show = async |request: Request<Body>| match request.extensions().get::<VisibleTenants>() {
        Some(VisibleTenants::All) => "all",
        _ => "none",
    };
    let routes = ["/open", "/push", "/query", "/settings", "/delete", "/admin"].into_iter();
    let routes = routes.fold(axum::Router::new(), |routes, path| routes.route(path, any(show)));
    let layer = async |State(guard): State<AccessGuard>, request, next: axum::middleware::Next| {
        check(&guard, TenancyMode::Single, request, |request| next.run(request)).await
    };
    let routes = routes.layer(axum::middleware::from_fn_with_state(guard.clone(), layer));
    let caller = CallerAddress { address: address.parse().unwrap() };
    let mut request = Request::builder().method(method).uri(path).extension(caller).extension(TrustedUser);
    if let Some((name, value)) = header {
        request = request.header(name, value);
    }
    let response = routes.oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    let status = response.status().as_u16();
    let body = axum::body::to_bytes(response.into_body(), 1 << 20).await.unwrap();
    (status, &body[..] == b"all")
}

#[tokio::test]
async fn without_tokens_only_this_machine_operates() {
    let guard = |operators| AccessGuard::without_authentication(operators, access, &Registry::new());
    let local = guard(TokenlessAdminAccess::Local);
    let open = guard(TokenlessAdminAccess::Everybody);
    let here = "127.0.0.1:5";
    let there = "192.0.2.1:5";
    for path in ["/open", "/push", "/query", "/settings"] {
        assert_eq!(without_tokens(&local, there, Method::POST, path, None).await, (200, false), "{path}");
        assert_eq!(without_tokens(&local, here, Method::POST, path, None).await, (200, true), "{path}");
    }
    for path in ["/delete", "/admin"] {
        for (guard, address, header, expected) in [
            (&local, here, None, (200, true)),
            (&local, here, Some(("x-forwarded-for", "192.0.2.1")), (403, false)),
            (&local, here, Some(("host", "profiles.example")), (403, false)),
            (&local, there, None, (403, false)),
            (&open, there, None, (200, true)),
            (&local.clone().for_admin_port(access), here, None, (200, true)),
            (&local.clone().for_admin_port(access), there, None, (403, false)),
        ] {
            let got = without_tokens(guard, address, Method::GET, path, header).await;
            assert_eq!(got, expected, "{path} from {address} with {header:?}");
        }
    }
    assert_eq!(without_tokens(&local, there, Method::GET, "/nothing", None).await.0, 404);
}
