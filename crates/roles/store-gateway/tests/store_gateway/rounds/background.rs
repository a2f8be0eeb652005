//! Counts how often a round of findings opens its blocks.

use super::*;

const MANY: Shape = Shape { services: 200, profiles: 100, samples: 5 };

/// The background part of the cache has room for the metadata of all blocks, but only for a few of their services.
#[tokio::test(start_paused = true)]
async fn a_round_over_many_services_opens_each_block_once() {
    let blocks: Vec<_> = (1..=3).map(|number| block(number, MANY, false)).collect();
    let world = World::new(&blocks).await;
    let registry = Registry::new();
    let deps = StoreGatewayDeps { registry: registry.clone(), ..world.deps() };
    let gateway =
        StoreGateway::new(StoreGatewayConfig { cache_bytes_max: ByteSize(64 << 20), ..Default::default() }, deps);
    for service in 0..MANY.services {
        let selector = format!(r#"{{service_name="service-{service:03}"}}"#);
        let query = Query::new(selection(&selector, (0, HOURS * 60)), kind::CallTree::default());
        let answer = gateway.query(StoreGatewayQuery { is_background: true, ..world.request(&query) }).await.unwrap();
        let pushed: i64 = partition(service, MANY).series[0].values.iter().sum();
        assert_eq!(stacks(&answer).values().sum::<i64>(), pushed * blocks.len() as i64);
    }
    let families = registry.gather();
    let opened = families.iter().find(|family| family.name() == "flamelake_store_gateway_blocks_opened_total").unwrap();
    assert_eq!(opened.get_metric()[0].get_counter().get_value(), blocks.len() as f64);
}
