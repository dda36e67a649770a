//! The prices of a cloud, as a user writes them: `zones=0.01,disk=0.1`.

use std::fmt;
use std::str::FromStr;

/// Clouds write GB for this.
const GIB: f64 = (1_u64 << 30) as f64;

/// The 730 hours by which clouds reckon.
const MONTH_SECONDS: f64 = 730.0 * 3600.0;

const NAMES: [&str; 5] = ["zones", "disk", "store", "put", "get"];

/// By default the list prices of AWS in us-east-1, with gp3 and S3 Standard.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Prices {
    /// Of a GiB between zones, for both ends.
    zones: f64,
    /// Of a GiB for a month.
    disk: f64,
    store: f64,
    /// Of a thousand requests.
    put: f64,
    get: f64,
}

impl Default for Prices {
    fn default() -> Self {
        Self { zones: 0.02, disk: 0.08, store: 0.023, put: 0.005, get: 0.0004 }
    }
}

impl Prices {
    /// Each with its name.
    pub fn all(self) -> impl Iterator<Item = (&'static str, f64)> {
        NAMES.into_iter().zip([self.zones, self.disk, self.store, self.put, self.get])
    }

    /// Dollars a month for so many bytes a second between zones.
    pub(crate) fn of_crossing(self, rate: f64) -> f64 {
        rate * MONTH_SECONDS / GIB * self.zones
    }

    pub(crate) fn of_disks(self, bytes: f64) -> f64 {
        bytes / GIB * self.disk
    }

    pub(crate) fn of_store(self, bytes: f64) -> f64 {
        bytes / GIB * self.store
    }

    /// For so many requests a second.
    pub(crate) fn of_requests(self, puts: f64, gets: f64) -> f64 {
        (puts * self.put + gets * self.get) * MONTH_SECONDS / 1000.0
    }
}

/// A price that is left out keeps its default.
impl FromStr for Prices {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut prices = Self::default();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let price = match name.trim() {
                "zones" => &mut prices.zones,
                "disk" => &mut prices.disk,
                "store" => &mut prices.store,
                "put" => &mut prices.put,
                "get" => &mut prices.get,
                _ => {
                    return Err(format!(
                        "{part:?} does not set a known price ({}); write prices as in {}",
                        NAMES.join(", "),
                        Self::default()
                    ));
                }
            };
            let value = value.trim().parse().ok().filter(|value| (0.0..1e9).contains(value));
            *price = value.map(f64::abs).ok_or_else(|| {
                format!(
                    "{part:?} does not have a price between 0 and one billion, such as {}={price}",
                    name.trim()
                )
            })?;
        }
        Ok(prices)
    }
}

impl fmt::Display for Prices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.all().map(|(name, price)| format!("{name}={price}")).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prices_are_read_or_named() {
        let prices: Prices = " zones = 0.01, get=0,".parse().unwrap();
        assert_eq!(prices.to_string(), "zones=0.01,disk=0.08,store=0.023,put=0.005,get=0");
        for (text, named) in [
            ("zone=1", "zone=1"),
            ("disk=0,08", "08"),
            ("put=-1", "put=-1"),
            ("get=NaN", "get=NaN"),
            ("store", "store"),
        ] {
            assert!(text.parse::<Prices>().unwrap_err().starts_with(&format!("{named:?}")));
        }
    }
}
