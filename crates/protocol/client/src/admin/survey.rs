//! Reports on a cluster that may be unwell.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use ottla_wire::Versions;
use ottla_wire::api::metadata::{MetadataRequest, MetadataResponse};
use tokio::time::Instant;

use super::Admin;
use crate::client::{CallOptions, Survey, Target};
use crate::error::ClientError;

impl Admin {
    /// Asks all brokers at once whether they answer within `limit`, and returns a client for one report on the cluster.
    ///
    /// That client does not wait until the cluster has recovered: a partition without a leader, a group without a coordinator
    /// and everything on a [silent broker](Self::silent_brokers) fail at once. Surveying it again returns it as it is.
    ///
    /// # Errors
    ///
    /// No node returned the cluster's metadata.
    pub fn survey(&self, limit: Duration) -> BoxFuture<'_, Result<Self, ClientError>> {
        Box::pin(async move {
            if self.client.survey().is_some() || self.client.config().bootstrap.is_controllers() {
                return Ok(self.clone());
            }
            let known = self.client.metadata().known(self.deadline()).await?;
            let deadline = Instant::now() + limit;
            let answers = join_all(known.brokers.keys().map(|&broker| self.probe(broker, deadline))).await;
            let listed = answers.iter().flatten().flat_map(|response| &response.brokers);
            let mut brokers: BTreeSet<i32> = listed.map(|broker| broker.node_id).collect();
            let asked = known.brokers.keys().copied();
            let silent: BTreeSet<i32> = asked
                .clone()
                .zip(&answers)
                .filter(|(_, answer)| answer.is_none())
                .map(|(id, _)| id)
                .collect();
            if !silent.is_empty() || !brokers.iter().copied().eq(asked) {
                self.client.metadata().request_update();
            }
            if brokers.is_empty() {
                brokers.clone_from(&silent);
            }
            Ok(Self { client: self.client.with_survey(Survey { brokers, silent }), ..self.clone() })
        })
    }

    /// The brokers that are not fenced, but did not answer the [survey](Self::survey).
    pub fn silent_brokers(&self) -> Vec<i32> {
        let survey = self.client.survey().into_iter();
        survey.flat_map(|survey| survey.silent.intersection(&survey.brokers)).copied().collect()
    }

    /// The brokers that one of them lists, if it answers.
    async fn probe(&self, broker: i32, deadline: Instant) -> Option<MetadataResponse> {
        // In version 0, no topics mean all.
        let options = CallOptions {
            versions: Versions::new(1, i16::MAX),
            deadline: Some(deadline),
            ..CallOptions::default()
        };
        let request = |_| MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
        // The first attempt may fail only because the broker has just closed an idle connection.
        for _ in 0..2 {
            match self.client.call_once(&Target::Broker(broker), options, request).await {
                Ok(response) => return Some(response),
                Err(_) if Instant::now() >= deadline => break,
                Err(_) => {}
            }
        }
        None
    }
}
