//! What topics and clients cost in a cloud: counted bytes and requests, times prices.
//!
//! A broker has a [`Meter`] for each topic, and tells the rates in a [`CostReport`]. A [`Bill`] joins the reports of all brokers with the
//! sizes of the topics and with [`Prices`], and says what each [`Remedy`] would save.
//!
//! The crate does no IO, and takes the time as milliseconds of a steady clock.

mod bill;
mod meter;
mod prices;
mod producer;
mod report;
mod savings;
mod store_saving;

pub use bill::{Bill, ClientBill, Cluster, Item, StoredTopic, TopicBill};
pub use meter::{Meter, Period, RequestMeter};
pub use prices::Prices;
pub use producer::{ProducerProfile, Prospect, Sender, SentBatch};
pub use report::{ClientReport, CostReport, Counts, Flow, Requests, TopicReport, ZoneSettings};
pub use savings::{Remedy, Saving};
pub use store_saving::{StoreProspect, round_trip_ms};
