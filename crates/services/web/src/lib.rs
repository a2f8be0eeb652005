//! Serves the web UI at `/`. Its files are embedded in the binary. They come from `web/dist` if `make web` has built it, and otherwise from
//! the last release.
//!
//! No folder is read at run time, so a request path cannot reach the file system. This crate does not depend on the API
//! or on tenants. The UI calls the same port as any other client, and its content security policy forbids other hosts.

mod file;

use axum::Router;
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::{HeaderMap, StatusCode, Uri, header};

use crate::file::{FILES, File};

/// The response at `/` of a server that was compiled without the web UI.
const NO_PAGE: &str = "Flamelake is running, but this binary was built without its web page.\n\
    Build the page, then the server:  make web && make build  (needs Node 26)\n\
    Meanwhile: the Pyroscope data source of Grafana, or flamelake query --help\n";

/// Returns the routes of the web UI: `/`, and the paths that older links use.
pub fn web_ui_routes() -> Router {
    let page = || get(async |headers: HeaderMap| page("index.html", &headers));
    Router::new()
        .route("/", page())
        .route("/explore", page())
        .route("/comparison", page())
        .route("/comparison-diff", page())
        .route("/ui", get(redirect_to_root))
        .route("/ui/{*rest}", get(redirect_to_root))
}

/// Returns the routes of the admin UI, `/admin`.
pub fn admin_ui_routes() -> Router {
    Router::new()
        .route("/admin", get(async |headers: HeaderMap| page("admin.html", &headers)))
        .route("/admin/", get(redirect_to_admin))
}

/// Returns the route that redirects from the root of the admin port to the admin UI.
pub fn admin_redirect_route() -> Router {
    Router::new().route("/", get(async || (StatusCode::FOUND, [(header::LOCATION, "admin")])))
}

/// Returns the routes of the static assets that both the web UI and the admin UI load.
pub fn static_asset_routes() -> Router {
    Router::new()
        .route("/icon.svg", get(async |headers: HeaderMap| serve_file("icon.svg", &headers)))
        .route("/assets/{*name}", get(asset))
}

/// Whether the web UI was embedded when this binary was compiled.
pub fn is_web_ui_embedded() -> bool {
    File::find(FILES, "index.html").is_some()
}

/// Redirects to the root with a relative URL, because a proxy may serve the server under a path prefix.
async fn redirect_to_root(uri: Uri) -> impl IntoResponse {
    let folders = uri.path().matches('/').count().saturating_sub(1);
    let location = if folders == 0 { "./".to_owned() } else { "../".repeat(folders) };
    (StatusCode::FOUND, [(header::LOCATION, location)])
}

/// The admin UI loads its files by relative URLs, so it cannot be served with a slash at the end of its path.
async fn redirect_to_admin(uri: Uri) -> impl IntoResponse {
    let location = uri.query().map_or_else(|| "../admin".to_owned(), |query| format!("../admin?{query}"));
    (StatusCode::FOUND, [(header::LOCATION, location)])
}

async fn asset(Path(name): Path<String>, headers: HeaderMap) -> Response {
    serve_file(&format!("assets/{name}"), &headers)
}

fn page(name: &str, headers: &HeaderMap) -> Response {
    match File::find(FILES, name) {
        Some(file) => file.respond(headers),
        None => ([(header::CACHE_CONTROL, "no-store")], NO_PAGE).into_response(),
    }
}

fn serve_file(path: &str, headers: &HeaderMap) -> Response {
    match File::find(FILES, path) {
        Some(file) => file.respond(headers),
        None => (StatusCode::NOT_FOUND, "404 page not found\n").into_response(),
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http::Request;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn older_addresses_lead_to_the_page_below_any_prefix() {
        for (path, location) in [
            ("/ui", "./"),
            ("/ui/explore", "../"),
            ("/ui/a/b?x=/y", "../../"),
            ("/admin/", "../admin"),
            ("/admin/?view=members", "../admin?view=members"),
        ] {
            let routes = web_ui_routes().merge(admin_ui_routes());
            let answer = routes.oneshot(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
            assert_eq!(
                (answer.status(), answer.headers()[header::LOCATION].to_str().unwrap()),
                (StatusCode::FOUND, location)
            );
        }
    }
}
