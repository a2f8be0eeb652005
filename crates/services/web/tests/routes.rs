//! Tests the web UI's routes as a browser uses them, whether or not the UI is built into the binary.

use axum::body::Body;
use flamelake_web::{is_web_ui_embedded, web_ui_routes};
use http::{Request, Response, header};
use http_body_util::BodyExt as _;
use tower::ServiceExt as _;

async fn get(path: &str) -> Response<Body> {
    let request = Request::get(path).header(header::ACCEPT_ENCODING, "gzip").body(Body::empty()).unwrap();
    web_ui_routes().merge(flamelake_web::static_asset_routes()).oneshot(request).await.unwrap()
}

async fn status(path: &str) -> u16 {
    get(path).await.status().as_u16()
}

#[tokio::test]
async fn addresses_of_the_page_answer_and_others_do_not() {
    for path in ["/", "/explore", "/comparison", "/comparison-diff"] {
        assert_eq!(status(path).await, 200, "{path}");
    }
    assert_eq!((status("/ui").await, status("/ui/anything?x=1").await), (302, 302));
    for path in [
        "/querier.v1.QuerierService/Series",
        "/pyroscope/render",
        "/assets/nothing.js",
        "/assets/../Cargo.toml",
        "/explore/x",
    ] {
        assert_eq!(status(path).await, 404, "{path}");
    }
}

#[tokio::test]
async fn what_the_page_loads_is_there() {
    let answer = get("/").await;
    if !is_web_ui_embedded() {
        let text = answer.into_body().collect().await.unwrap().to_bytes();
        assert!(text.starts_with(b"Flamelake is running") && text.windows(8).any(|words| words == b"make web"));
        flamelake_testkit::tools::skip_test_for_missing_tool(
            "what_the_page_loads_is_there",
            "npm",
            "the web UI is not built (make web)",
        );
        return;
    }
    assert_eq!(answer.headers()[header::CONTENT_ENCODING], "gzip");
    let request = Request::get("/").body(Body::empty()).unwrap();
    let page = web_ui_routes()
        .merge(flamelake_web::static_asset_routes())
        .oneshot(request)
        .await
        .unwrap()
        .into_body()
        .collect()
        .await
        .unwrap()
        .to_bytes();
    let page = String::from_utf8(page.to_vec()).unwrap();
    // Asset URLs must be relative, so that a proxy can serve the UI under a path prefix.
    let loaded: Vec<_> =
        page.split('"').filter_map(|part| part.strip_prefix('.')).filter(|part| part.starts_with('/')).collect();
    assert!(loaded.len() >= 3, "{page}");
    for path in loaded {
        assert_eq!(status(path).await, 200, "{path}");
    }
    // The content security policy forbids inline scripts.
    assert!(!page.contains("<style") && !page.contains("<script>") && !page.contains(" style="), "{page}");
}
