//! Tests of the ring page with an in-memory store.

use axum::body::{Body, to_bytes};
use axum::http::{Request, header};
use tower::ServiceExt as _;

use super::*;
use crate::member::MemberLifecycleState as MemberState;
use crate::ring::tests::{Cluster, instance};

async fn send(ring: &RingHandle, request: Request<Body>) -> (u16, String) {
    let response = ring_admin_routes(ring.clone()).oneshot(request).await.unwrap();
    let status = response.status().as_u16();
    let body = to_bytes(response.into_body(), 1 << 20).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

fn get_request(uri: &str) -> Request<Body> {
    Request::get(uri).body(Body::empty()).unwrap()
}

fn forget_request(id: &str) -> Request<Body> {
    let form = Request::post("/ring/forget").header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    form.body(Body::from(format!("id={id}"))).unwrap()
}

#[tokio::test]
async fn members_are_shown_and_forgotten() {
    let cluster = Cluster::new().await;
    let me = cluster.ring.join(instance("a", None), MemberState::Active).await.unwrap();
    let mut evil = instance("b", Some("bucket"));
    evil.zone = "<script>".to_owned();
    let other = cluster.ring.join(evil, MemberState::Active).await.unwrap();
    let ring = cluster.ring.handle();
    ring.wait_for_snapshot(|snapshot| snapshot.count_members_accepting_work(ClusterRole::Ingester) == 2).await;

    let (status, page) = send(&ring, get_request("/ring")).await;
    assert_eq!(status, 200);
    assert!(page.contains("&lt;script&gt;") && !page.contains("<script>"), "{page}");
    let (_, json) = send(&ring, get_request("/ring?format=json")).await;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["members"][0]["id"], "a");
    assert_eq!(json["members"][1]["log_url"], "bucket");
    assert!((json["members"][0]["shares"]["ingester"].as_f64().unwrap() - 0.5).abs() < 0.01);

    let (status, text) = send(&ring, forget_request("b")).await;
    assert_eq!((status, text.contains("is still alive")), (409, true), "{text}");
    assert_eq!(send(&ring, forget_request("nobody")).await.0, 404);
    assert_eq!(send(&ring, forget_request("a%2Fb")).await.0, 400);
    assert_eq!(send(&ring, get_request("/ring/forget?id=b")).await.0, 405);
    other.pause_for_restart().await.unwrap();
    ring.wait_for_snapshot(|snapshot| snapshot.count_members_accepting_work(ClusterRole::Ingester) == 1).await;
    assert_eq!(send(&ring, forget_request("b")).await.0, 202);
    ring.wait_for_snapshot(|snapshot| snapshot.members()[1].forget).await;
    assert_eq!(ring.members_due_for_recovery_or_removal().len(), 1);
    let (_, page) = send(&ring, get_request("/ring")).await;
    assert!(page.contains("to be forgotten") && page.contains("no, for"), "{page}");
    let on_disk = cluster.ring.join(instance("c", Some("file:///c")), MemberState::Active).await.unwrap();
    on_disk.pause_for_restart().await.unwrap();
    let (status, text) = send(&ring, forget_request("c")).await;
    assert_eq!((status, text.contains("--forget c --accept-loss")), (409, true), "{text}");
    let (status, text) = send(&ring, forget_request("c&accept_loss=true")).await;
    assert_eq!((status, text.contains("not yet in blocks, are lost")), (200, true), "{text}");
    me.leave().await.unwrap();
}
