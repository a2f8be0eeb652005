//! Turns cores and memory into a cost per year (docs/money.md). The prices are assumptions, so every document with a cost also names them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const HOURS_PER_YEAR: f64 = 365.0 * 24.0;
const GIB: f64 = (1_u64 << 30) as f64;
/// The codes and symbols of the currencies that are written with a symbol before the amount, as in `$48`. For other currencies, the code
/// follows the amount.
const SIGNS: [(&str, &str); 5] = [("USD", "$"), ("EUR", "€"), ("GBP", "£"), ("JPY", "¥"), ("INR", "₹")];

/// The prices of CPU time and memory that are assumed for a tenant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Prices {
    /// The currency of the prices, as a code such as `USD`.
    pub currency: String,
    /// The price of one core for one hour. 0 means that CPU time has no price.
    pub core_hour: f64,
    /// The price of one GiB of memory for one hour. 0 means that memory has no price.
    pub gib_hour: f64,
    /// The prices formatted for display: `$0.0425 per core-hour`. Empty if nothing has a price.
    pub text: String,
}

/// The cost of a resource usage that continues for a year.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct YearlyCost {
    /// The amount in the currency of the prices, not rounded. A saving is negative.
    #[serde(rename = "cost_per_year")]
    pub per_year: f64,
    /// The amount with two significant digits: `$740`.
    #[serde(rename = "cost_per_year_text")]
    pub text: String,
}

impl Prices {
    /// Creates prices from the `pricing.*` settings in a tenant's limits. A negative price counts as no price.
    pub fn new(price_per_core_hour: f64, price_per_gib_hour: f64, currency: &str) -> Self {
        let currency: String = currency.trim().chars().filter(|char| !char.is_control()).collect();
        let known = SIGNS.iter().find(|(code, sign)| code.eq_ignore_ascii_case(&currency) || *sign == currency);
        let currency = known.map_or(currency, |(code, _)| (*code).to_owned());
        let mut prices = Self {
            currency,
            core_hour: price_per_core_hour.max(0.0),
            gib_hour: price_per_gib_hour.max(0.0),
            text: String::new(),
        };
        let priced =
            [(prices.core_hour, "core-hour"), (prices.gib_hour, "GiB-hour")].into_iter().filter(|it| it.0 > 0.0);
        let parts: Vec<String> =
            priced.map(|(price, unit)| format!("{} per {unit}", prices.with_currency(&price.to_string()))).collect();
        prices.text = parts.join(" and ");
        prices
    }

    /// The cost of keeping this many cores busy. `None` if CPU time has no price.
    pub fn yearly_cost_of_cores(&self, cores: f64) -> Option<YearlyCost> {
        (self.core_hour > 0.0).then(|| self.to_yearly_cost(cores * self.core_hour * HOURS_PER_YEAR))
    }

    /// The cost of keeping this many bytes in use. `None` if memory has no price.
    pub fn yearly_cost_of_memory(&self, bytes: f64) -> Option<YearlyCost> {
        (self.gib_hour > 0.0).then(|| self.to_yearly_cost(bytes / GIB * self.gib_hour * HOURS_PER_YEAR))
    }

    /// Creates a yearly cost from an amount in the currency of these prices, and formats it for display.
    pub(crate) fn to_yearly_cost(&self, money_per_year: f64) -> YearlyCost {
        let text = match money_per_year.abs() {
            amount if amount > 0.0 && amount < 0.005 => format!("<{}", self.with_currency("0.01")),
            amount => {
                format!("{}{}", if money_per_year < 0.0 { "-" } else { "" }, self.with_currency(&format_amount(amount)))
            }
        };
        YearlyCost { per_year: money_per_year, text }
    }

    /// Returns the sentence that states the assumed prices. It must be shown with every cost. Empty if nothing has a price.
    pub fn describe_assumed_prices(&self) -> String {
        if self.text.is_empty() { String::new() } else { format!("Costs assume {}.", self.text) }
    }

    fn with_currency(&self, amount: &str) -> String {
        match SIGNS.iter().find(|(code, _)| *code == self.currency) {
            Some((_, sign)) => format!("{sign}{amount}"),
            None => format!("{amount} {}", self.currency).trim_end().to_owned(),
        }
    }
}

/// The default prices, which equal the defaults of the tenant settings `pricing.*`.
impl Default for Prices {
    fn default() -> Self {
        Self::new(0.0425, 0.0, "USD")
    }
}

/// Formats a non-negative amount of money, rounded to two significant digits but at least to whole cents: `0.05`, `4.80`, `48`, `12,000`.
fn format_amount(amount: f64) -> String {
    if amount == 0.0 {
        return "0".to_owned();
    }
    let step = 10_f64.powf(amount.log10().floor() - 1.0).max(0.01);
    let rounded = (amount / step).round() * step;
    if rounded < 9.995 {
        return format!("{rounded:.2}");
    }
    let digits = format!("{rounded:.0}");
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    groups.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_cores_cost_744_60_a_year() {
        let cost = Prices::default().yearly_cost_of_cores(2.0).unwrap();
        assert!((cost.per_year - 744.60).abs() < 1e-9, "{cost:?}");
        assert_eq!(cost.text, "$740");
        assert_eq!(Prices::default().describe_assumed_prices(), "Costs assume $0.0425 per core-hour.");
    }

    #[test]
    fn amounts_have_two_significant_digits() {
        for (amount, text) in [
            (0.0, "$0"),
            (0.001, "<$0.01"),
            (0.054, "$0.05"),
            (0.372, "$0.37"),
            (4.84, "$4.80"),
            (9.96, "$10"),
            (48.4, "$48"),
            (-48.4, "-$48"),
            (996.0, "$1,000"),
            (12_345.0, "$12,000"),
            (1_260_000.0, "$1,300,000"),
        ] {
            assert_eq!(Prices::default().to_yearly_cost(amount).text, text);
        }
    }

    #[test]
    fn currency_and_memory_are_settings() {
        let prices = Prices::new(0.04, 0.005, " eur ");
        assert_eq!(prices.text, "€0.04 per core-hour and €0.005 per GiB-hour");
        assert_eq!(prices.yearly_cost_of_memory(2.0 * GIB).unwrap().text, "€88");
        assert_eq!(Prices::new(1.0, 0.0, "CHF").yearly_cost_of_cores(1.0).unwrap().text, "8,800 CHF");
        assert_eq!(Prices::default().yearly_cost_of_memory(GIB), None);
        let free = Prices::new(-1.0, 0.0, "USD");
        assert_eq!((free.yearly_cost_of_cores(1.0), free.describe_assumed_prices()), (None, String::new()));
    }
}
