//! The requests and responses by which a team's own alerts are explained (docs/alerts.md#explain-your-own-alerts).

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the webhooks of Alertmanager and Grafana post. Other fields are ignored.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AlertGroup {
    /// The alerts that fire, or have just ended.
    pub alerts: Vec<PostedAlert>,
}

/// One alert of a team.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PostedAlert {
    /// `firing` or `resolved`.
    pub status: String,
    /// The name in `alertname`, and the labels that show the service.
    pub labels: BTreeMap<String, String>,
    /// When it began to fire, in RFC 3339.
    #[serde(rename = "startsAt")]
    pub starts_at: String,
}

/// What became of the posted alerts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertReceipt {
    /// The number of alerts that will be answered.
    pub accepted: usize,
    /// The number of alerts that repeat a known firing, or have its name and service.
    pub known: usize,
    /// The number of alerts that have ended, are older than a day, are Flamelake's own, or are about no checked service.
    pub passed_over: usize,
    /// The number of alerts beyond the limit of a storm. They are answered if they are posted again later.
    pub left_out: usize,
}

impl std::ops::AddAssign for AlertReceipt {
    fn add_assign(&mut self, other: Self) {
        self.accepted += other.accepted;
        self.known += other.known;
        self.passed_over += other.passed_over;
        self.left_out += other.left_out;
    }
}

/// The query parameters of `GET /api/v1/findings/explanation`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ExplanationParameters {
    /// The labels of an alert, such as `namespace=shop,pod=cart-0`.
    pub labels: String,
    /// When the alert fired. Default: now.
    pub since: String,
}
