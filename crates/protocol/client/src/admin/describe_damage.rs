//! Ottla's report on lost records and quarantined files.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_wire::ErrorCode;
use ottla_wire::api::describe_producers::DescribeProducersRequest;
use ottla_wire::damage::DamageReport;

use super::Admin;
use crate::client::Target;

impl Admin {
    /// The report of each of these brokers; `None` if it gives no answer in time. That of Apache Kafka is empty.
    pub async fn describe_damage(
        &self,
        brokers: &[i32],
        timeout: Duration,
    ) -> Vec<(i32, Option<DamageReport>)> {
        let request = |_| DescribeProducersRequest {
            topics: Vec::new(),
            unknown_tagged_fields: DamageReport::default().to_fields(),
        };
        let asked = brokers.iter().map(|&broker| async move {
            let target = Target::Broker(broker);
            let call = self.client.call(&target, self.options(), request, |_| ErrorCode::None);
            let response = tokio::time::timeout(timeout, call).await.ok().and_then(Result::ok);
            (
                broker,
                response.map(|response| {
                    DamageReport::within(&response.unknown_tagged_fields).unwrap_or_default()
                }),
            )
        });
        join_all(asked).await
    }
}
