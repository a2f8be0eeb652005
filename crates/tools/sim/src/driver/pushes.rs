//! Sends the pushes of agents, and repeats them after their timeouts.

use std::sync::Arc;

use super::Driver;
use crate::layout::Layout;
use crate::step::{AgentPush, Step};
use crate::wiring::outcome_name;
use crate::world::Event;

impl Driver {
    pub(super) fn push(&mut self, push: AgentPush) {
        let timeout = self.world.draw(AgentPush::draw_timeout);
        self.world.schedule(timeout, Event::Step(Step::TimeOut { push: push.clone() }));
        let Some((process, front)) = self.front(&push.front) else { return };
        // A retry can come at any moment, also just before the next fault.
        let judge_failure = (push.retries == 0).then(|| self.judge_failure());
        let tenant = push.tenant;
        let request = push.to_request(Layout(self.world.seed()));
        let mut attempts = Vec::new();
        for (number, service) in &push.frames {
            attempts.push(self.ledger.lock().record_push(&self.world, tenant, *number, service));
        }
        let world = Arc::clone(&self.world);
        let ledger = Arc::clone(&self.ledger);
        let who = self.processes[process].name.clone();
        self.world.trace(&who, || format!("pushes {} (retry {})", push.list_names().join(" "), push.retries));
        self.processes[process].spawn(async move {
            let outcomes = match front.write.append(request).await {
                Ok(outcomes) => outcomes,
                Err(error) => vec![Err(error); attempts.len()],
            };
            for (attempt, outcome) in attempts.iter().zip(outcomes) {
                let name = &attempt.name;
                world.trace(&who, || format!("push of {name}: {}", outcome_name(&outcome)));
                if let (Err(error), Some(judge_failure)) = (&outcome, &judge_failure) {
                    judge_failure(&format!("the push of {name} failed: {error}"));
                }
                ledger.lock().record_outcome(tenant, attempt, outcome.is_ok());
            }
        });
        self.world.wake(process);
    }

    pub(super) fn time_out(&mut self, push: AgentPush) {
        let is_acknowledged = self.ledger.lock().is_acknowledged(push.tenant, &push.list_names());
        if let Some(retry) = self.world.draw(|rng| push.into_retry(is_acknowledged, rng)) {
            self.push(retry);
        }
    }
}
