//! Holds the queries of a batch of detectors until all of them wait, so that they can be asked together
//! (docs/design/findings.md#asking-once).

use std::sync::Arc;

use flamelake_model::StatusError;
use flamelake_query_model::query::{Kind, PartialResult, Query};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

/// Collects the queries of the detectors of one batch.
#[derive(Debug)]
pub struct WaitingRoom {
    occupancy: Mutex<Occupancy>,
    /// Signals that a detector has begun to wait, or has ended.
    has_changed: Notify,
    /// A detector needs a turn to compute.
    turns: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Occupancy {
    /// The number of detectors that have not ended.
    seats: usize,
    questions: Vec<Question>,
}

/// A query that waits for its result.
#[derive(Debug)]
pub struct Question {
    /// The query.
    pub query: Query,
    /// Receives the result.
    pub reply: oneshot::Sender<Result<PartialResult, StatusError>>,
}

/// The place of one detector. The others wait for its next query until it is dropped.
#[derive(Debug)]
pub struct Seat {
    room: Arc<WaitingRoom>,
    turn: Mutex<Option<OwnedSemaphorePermit>>,
}

impl WaitingRoom {
    /// Creates a room in which at most `turns` detectors compute at once.
    pub fn new(turns: usize) -> Arc<Self> {
        let turns = Arc::new(Semaphore::new(turns));
        Arc::new(Self { occupancy: Mutex::default(), has_changed: Notify::new(), turns })
    }

    /// Adds a detector.
    pub fn add_seat(self: &Arc<Self>) -> Arc<Seat> {
        self.occupancy.lock().seats += 1;
        Arc::new(Seat { room: Arc::clone(self), turn: Mutex::default() })
    }

    /// Adds a query to those that wait.
    pub fn add_question(&self, question: Question) {
        self.occupancy.lock().questions.push(question);
    }

    /// Waits until every detector waits. Returns nothing when all of them have ended.
    pub async fn wait_for_questions(&self) -> Option<Vec<Question>> {
        while self.occupancy.lock().seats > 0 {
            let questions = self.occupancy.lock().take_due_questions();
            if !questions.is_empty() {
                return Some(questions);
            }
            self.has_changed.notified().await;
        }
        None
    }
}

impl Occupancy {
    /// Returns nothing while a detector computes.
    fn take_due_questions(&mut self) -> Vec<Question> {
        if self.questions.len() < self.seats {
            return Vec::new();
        }
        // Each kind of measurement begins with its coverage. That waits, so that the services which need further queries catch up.
        let begins_kind = |question: &Question| matches!(question.query.kind, Kind::Coverage(_));
        let are_level = self.questions.iter().all(begins_kind);
        self.questions.extract_if(.., |question| are_level || !begins_kind(question)).collect()
    }
}

impl Seat {
    /// The query.
    pub async fn ask(&self, query: Query) -> Result<PartialResult, StatusError> {
        let (reply, answer) = oneshot::channel();
        self.room.add_question(Question { query, reply });
        drop(self.turn.lock().take());
        self.room.has_changed.notify_one();
        let answer = answer.await;
        let turn = Arc::clone(&self.room.turns).acquire_owned().await.ok();
        *self.turn.lock() = turn;
        answer
            .map_err(|_| StatusError::internal("internal error: a joint query was not answered; please report this"))?
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.room.occupancy.lock().seats -= 1;
        self.room.has_changed.notify_one();
    }
}
