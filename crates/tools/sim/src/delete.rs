//! Simulated delete requests. This module determines which pushed profiles a request selects. It also reads a request's progress from the
//! objects that the compactor has stored for it.

use flamelake_compactor::DeleteRequest;
use flamelake_model::TimestampMs;

use crate::layout::Layout;
use crate::step::Delete;
use crate::world::World;

impl Delete {
    pub(crate) fn matches(&self, tenant: &str, frame: u32, service: &str) -> bool {
        tenant == self.tenant && service.starts_with(self.service) && self.frames.contains(&frame)
    }

    pub(crate) fn request(&self, layout: Layout) -> DeleteRequest {
        let selector = format!(r#"{{service_name=~"{}.*",pod!="{}"}}"#, self.service, self.tag());
        let time = |frame: &u32| Some(TimestampMs(layout.time_ns(*frame) / 1_000_000));
        DeleteRequest::parse(&selector, None, time(self.frames.start()), time(self.frames.end()))
            .expect("the generated selector and time range are valid")
    }

    /// Whether the delete's folder in the object store has an object with this name, such as `fence.json`.
    pub(crate) fn has_stored(&self, world: &World, name: &str) -> bool {
        world.objects.lock().has_delete_object(self.tenant, &self.tag(), name)
    }

    /// Returns a unique text that is embedded in the delete's selector. The simulation finds the stored request by this text, because the
    /// response with the delete's id can be lost.
    fn tag(&self) -> String {
        format!("delete-{}-", self.number)
    }
}
