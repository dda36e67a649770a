//! The demo's shop: visitors view pages and order, cards pay or are declined, stock leaves and arrives, trucks drive.
//!
//! Each second is a step. The past before the last hour has a step only every quarter of an hour, so that weeks are written at once.

use std::f64::consts::TAU;

use serde_json::{Value, json};

use super::{ORDERS, PAGE_VIEWS, PAYMENTS, STOCK, TRUCKS};

pub(crate) const STEP_MS: i64 = 1000;
const OLD_STEP_MS: i64 = 900_000;
const HOUR_MS: i64 = 3_600_000;
const HISTORY_MS: i64 = 21 * 24 * HOUR_MS;

/// Names and prices in cents, the most popular first.
const PRODUCTS: [(&str, u64); 10] = [
    ("green-tea", 890),
    ("coffee", 1250),
    ("mug", 1400),
    ("cocoa", 690),
    ("honey", 750),
    ("biscuits", 420),
    ("teapot", 3900),
    ("filter", 350),
    ("grinder", 5900),
    ("kettle", 4500),
];

const PAGES: [&str; 4] = ["/", "/search", "/cart", "/about"];

const CUSTOMERS: [&str; 16] = [
    "Ann", "Bruno", "Chen", "Dara", "Emil", "Fatima", "Greta", "Hugo", "Ines", "Jonas", "Kofi", "Lena",
    "Milan", "Noor", "Olga", "Pablo",
];

/// Names, latitudes, longitudes, and kilometres from the warehouse.
const CITIES: [(&str, f64, f64, f64); 7] = [
    ("Berlin", 52.52, 13.40, 350.0),
    ("Vienna", 48.21, 16.37, 330.0),
    ("Munich", 48.14, 11.58, 380.0),
    ("Warsaw", 52.23, 21.01, 680.0),
    ("Leipzig", 51.34, 12.37, 250.0),
    ("Brno", 49.20, 16.61, 205.0),
    ("Kraków", 50.06, 19.94, 535.0),
];

const WAREHOUSE: (f64, f64) = (50.08, 14.44);

/// A delivery arrives when the stock of a product falls below this.
const STOCK_MIN: i64 = 40;

/// A record of one of the shop's topics.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Event {
    pub(crate) topic: &'static str,
    pub(crate) time_ms: i64,
    pub(crate) key: String,
    pub(crate) value: Value,
}

#[derive(Debug, Default)]
pub(crate) struct Shop {
    /// By the index of the product.
    stock: [i64; PRODUCTS.len()],
    last_order: u64,
    /// The time of the last step; none in a new shop.
    time_ms: Option<i64>,
    random: u64,
}

impl Shop {
    /// A shop whose last record has this time, if it has any. Its stock movements must be [replayed](Self::replay).
    pub(crate) fn new(time_ms: Option<i64>, seed: u64) -> Self {
        Self { time_ms, random: seed, ..Self::default() }
    }

    /// Applies the value of a stock movement that an earlier run has written.
    pub(crate) fn replay(&mut self, movement: &[u8]) {
        let movement: Value = serde_json::from_slice(movement).unwrap_or_default();
        if let Some(index) = PRODUCTS.iter().position(|(name, _)| movement["product"] == *name) {
            self.stock[index] =
                self.stock[index].saturating_add(movement["quantity"].as_i64().unwrap_or_default());
        }
        self.last_order = self.last_order.max(movement["order_id"].as_u64().unwrap_or_default());
    }

    /// What has happened since the last call, in the order of time.
    pub(crate) fn advance(&mut self, now_ms: i64) -> Vec<Event> {
        let mut events = Vec::new();
        let mut time_ms = self.time_ms.unwrap_or(i64::MIN).max(now_ms - HISTORY_MS);
        while time_ms + STEP_MS <= now_ms {
            time_ms = (time_ms + OLD_STEP_MS).min(now_ms - HOUR_MS).max(time_ms + STEP_MS);
            self.step(time_ms, &mut events);
            self.time_ms = Some(time_ms);
        }
        if let Some(last) = events.last() {
            let time_ms = last.time_ms;
            events.extend((0..CITIES.len()).map(|number| truck(number, time_ms)));
        }
        events
    }

    fn step(&mut self, time_ms: i64, events: &mut Vec<Event>) {
        let mut emit =
            |topic, key: &str, value| events.push(Event { topic, time_ms, key: key.to_owned(), value });
        // From 0 to 100 and back, so that graphs have hills.
        let rush = (50.0 + 35.0 * wave(time_ms, 1_500_000) + 15.0 * wave(time_ms, 420_000)) as u64;
        for _ in 0..=self.below(2 + rush / 40) {
            let visitor = format!("visitor-{}", self.below(400));
            let page = match self.below(10) {
                0..=3 => PAGES[self.popular(PAGES.len())].to_owned(),
                _ => format!("/products/{}", PRODUCTS[self.popular(PRODUCTS.len())].0),
            };
            emit(PAGE_VIEWS, &visitor, json!({"visitor": visitor, "page": page}));
        }
        for (index, (product, _)) in PRODUCTS.into_iter().enumerate() {
            if self.stock[index] < STOCK_MIN {
                let quantity = 100 + 20 * self.below(10) as i64;
                self.stock[index] += quantity;
                emit(STOCK, product, json!({"product": product, "quantity": quantity, "reason": "delivery"}));
            }
        }
        if self.below(100) < 35 + rush / 2 {
            self.order(&mut emit);
        }
        // A thief tries a card again and again.
        if self.below(150) == 0 {
            let card = format!("card-{}", 9000 + self.below(1000));
            for _ in 0..3 + self.below(3) {
                emit(
                    PAYMENTS,
                    &card,
                    json!({"amount": euros(1500 + self.below(3000)), "status": "declined"}),
                );
            }
        }
    }

    fn order(&mut self, emit: &mut impl FnMut(&'static str, &str, Value)) {
        self.last_order = self.last_order.saturating_add(1);
        let (id, index, quantity) =
            (self.last_order, self.popular(PRODUCTS.len()), 1 + self.popular(3) as u64);
        let (product, price) = PRODUCTS[index];
        let person = self.below(CUSTOMERS.len() as u64) as usize;
        let (customer, city, total) =
            (CUSTOMERS[person], CITIES[person % CITIES.len()].0, euros(price * quantity));
        let order = json!({"id": id, "customer": customer, "city": city, "product": product, "quantity": quantity, "total": total});
        emit(ORDERS, &id.to_string(), order);
        let card = format!("card-{}", 1000 + self.below(8000));
        if self.below(20) == 0 {
            emit(PAYMENTS, &card, json!({"order_id": id, "amount": total, "status": "declined"}));
        }
        emit(PAYMENTS, &card, json!({"order_id": id, "amount": total, "status": "approved"}));
        self.stock[index] -= quantity as i64;
        emit(
            STOCK,
            product,
            json!({"product": product, "quantity": -(quantity as i64), "reason": "sale", "order_id": id}),
        );
    }

    /// A random number, by SplitMix64.
    fn below(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    /// A random index; low ones are more likely.
    fn popular(&mut self, count: usize) -> usize {
        self.below(count as u64).min(self.below(count as u64)) as usize
    }
}

fn euros(cents: u64) -> f64 {
    cents as f64 / 100.0
}

/// From -1 to 1 and back in each period.
fn wave(time_ms: i64, period_ms: i64) -> f64 {
    (TAU * (time_ms % period_ms) as f64 / period_ms as f64).sin()
}

/// Each truck drives between the warehouse and its city.
fn truck(number: usize, time_ms: i64) -> Event {
    let (city, latitude, longitude, km) = CITIES[number];
    let driven = (time_ms as f64 / HOUR_MS as f64 * 80.0 + 37.0 * number as f64) % (2.0 * km);
    let (destination, km_left, share) = if driven < km {
        (city, km - driven, driven / km)
    } else {
        ("Prague", 2.0 * km - driven, 2.0 - driven / km)
    };
    let between = |from: f64, to: f64| ((from + (to - from) * share) * 1e5).round() / 1e5;
    let value = json!({
        "destination": destination,
        "km_left": km_left.ceil() as i64,
        "speed": (80.0 + 9.0 * wave(time_ms, 40_000 + 7000 * number as i64)) as i64,
        "latitude": between(WAREHOUSE.0, latitude),
        "longitude": between(WAREHOUSE.1, longitude),
    });
    Event { topic: TRUCKS, time_ms, key: format!("truck-{}", number + 1), value }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const NOW: i64 = 1_800_000_000_000;

    fn of<'a>(events: &'a [Event], topic: &'a str) -> impl Iterator<Item = &'a Event> {
        events.iter().filter(move |event| event.topic == topic)
    }

    #[test]
    fn new_shop_has_weeks_of_history_and_then_a_step_each_second() {
        let mut shop = Shop::new(None, 1);
        let events = shop.advance(NOW);
        assert!(events.is_sorted_by_key(|event| event.time_ms) && events.len() < 30_000, "{}", events.len());
        assert!(of(&events, STOCK).any(|event| event.time_ms < NOW - 20 * 24 * HOUR_MS));
        assert_eq!(events.last().map(|event| event.time_ms), Some(NOW));
        assert_eq!(shop.advance(NOW + STEP_MS - 1), []);
        let next = shop.advance(NOW + STEP_MS);
        assert!(of(&next, PAGE_VIEWS).count() > 0 && next.iter().all(|event| event.time_ms == NOW + STEP_MS));
    }

    #[test]
    fn restarted_shop_keeps_its_stock_and_numbers() {
        let mut events = Shop::new(None, 2).advance(NOW);
        let mut restarted = Shop::new(Some(NOW), 3);
        of(&events, STOCK).for_each(|event| restarted.replay(event.value.to_string().as_bytes()));
        events.extend(restarted.advance(NOW + 2 * HOUR_MS));
        let mut stock = BTreeMap::new();
        for Event { key, value, .. } in of(&events, STOCK) {
            let level: &mut i64 = stock.entry(key).or_default();
            *level += value["quantity"].as_i64().unwrap();
            assert!((0..400).contains(level), "{key}: {level}");
        }
        assert!(of(&events, ORDERS).zip(1..).all(|(order, id)| order.value["id"] == id));
    }

    #[test]
    fn last_hour_has_fraud() {
        let events = Shop::new(None, 4).advance(NOW);
        let mut attempts = BTreeMap::new();
        for event in of(&events, PAYMENTS).filter(|event| event.value["status"] == "declined") {
            *attempts.entry((event.time_ms / 60_000, &event.key)).or_insert(0) += 1;
        }
        let alerts =
            attempts.iter().filter(|((minute, _), count)| *minute > NOW / 60_000 - 60 && **count >= 3);
        assert!((7..60).contains(&alerts.count()));
    }
}
