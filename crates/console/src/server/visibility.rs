//! Which parts of the samples a user may see. It is what the user's own clients could have measured.

use ottla_service::{AclOperation, Caller, Cluster, ResourceType};

use crate::core::history::{History, Number, Period, Points, Unit};
use crate::core::traffic::Amount;

pub(crate) enum Visibility {
    /// The samples were taken with the user's own login.
    All,
    /// The node has taken them, so the ACLs of this moment decide.
    Of(Cluster, Caller),
}

impl Visibility {
    fn describes(&self, kind: ResourceType, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Of(cluster, caller) => cluster.allows(caller, AclOperation::Describe, kind, name),
        }
    }

    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.describes(ResourceType::Topic, topic)
    }

    pub(crate) fn has_group(&self, group: &str) -> bool {
        self.describes(ResourceType::Group, group)
    }

    /// Bytes need it, since they come from the description of the log directories.
    pub(crate) fn has_cluster(&self) -> bool {
        self.describes(ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// What is written to a topic in a second.
    pub(crate) fn rate(&self, history: &History, topic: &str) -> Option<Amount> {
        let rate = history.traffic.rate(topic).filter(|_| self.has_topic(topic))?;
        Some(if self.has_cluster() { rate } else { Amount { bytes: 0.0, ..rate } })
    }

    /// The same over a period, for one topic or for all visible ones.
    pub(crate) fn written(
        &self,
        history: &History,
        topic: Option<&str>,
        unit: Unit,
        period: Period,
    ) -> Option<Points> {
        let rates = |topic: Option<&str>| {
            Some(history.points(&Number::Written(topic.map(str::to_owned), unit), period)?.rates())
        };
        let topics = || history.traffic.rates().map(|(topic, _)| topic);
        let mut points = match topic {
            Some(topic) => rates(Some(topic)).filter(|_| self.has_topic(topic)),
            None if self.has_cluster() && topics().all(|topic| self.has_topic(topic)) => rates(None),
            None => Points::sum(
                topics().filter(|topic| self.has_topic(topic)).filter_map(|topic| rates(Some(topic))),
            ),
        }?;

        if unit == Unit::Bytes && !self.has_cluster() {
            points.values.fill(0.0);
        }
        Some(points)
    }

    pub(crate) fn size(&self, history: &History, topic: &str, period: Period) -> Option<Points> {
        history
            .points(&Number::Size(topic.to_owned()), period)
            .filter(|_| self.has_cluster() && self.has_topic(topic))
    }

    /// The lag of a group in the visible topics.
    pub(crate) fn lag(&self, history: &History, group: &str, period: Period) -> Option<Points> {
        let visible = history.numbers().filter(
            |number| matches!(number, Number::Lag(of, topic) if of == group && self.has_topic(topic)),
        );
        Points::sum(visible.filter_map(|number| history.points(number, period)))
            .filter(|_| self.has_group(group))
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::testing::{FakeNode, caller};

    use super::*;
    use crate::core::traffic::TrafficMeter;

    #[test]
    fn user_gets_only_the_figures_of_its_topics_and_groups() {
        let mut history = History::default();
        let topics = [("orders", 30.0), ("salaries", 600.0)];
        history.traffic = TrafficMeter::with_rates(
            topics
                .iter()
                .map(|&(topic, rate)| (topic.to_owned(), Some(Amount { messages: rate, bytes: rate }))),
        );
        for (topic, value) in topics {
            let written =
                [Unit::Messages, Unit::Bytes].map(|unit| Number::Written(Some(topic.to_owned()), unit));
            for number in written.into_iter().chain([
                Number::lag("shop", topic),
                Number::lag("hr", topic),
                Number::Size(topic.to_owned()),
            ]) {
                history.put(number.clone(), 30_000, 0.0);
                history.put(number, 60_000, value);
            }
        }

        let cluster = FakeNode::with_acls(&["ann READ TOPIC orders", "ann READ GROUP shop"]).cluster();
        let [ann, admin] = ["ann", "admin"].map(|user| Visibility::Of(cluster.clone(), caller(user)));
        let last = |points: Option<Points>| points?.values.pop();
        assert_eq!(last(admin.lag(&history, "shop", Period::Hour)), Some(630.0));
        assert_eq!(last(ann.lag(&history, "shop", Period::Hour)), Some(30.0));
        assert_eq!(last(ann.lag(&history, "hr", Period::Hour)), None);

        assert_eq!(last(ann.written(&history, None, Unit::Messages, Period::Hour)), Some(1.0));
        assert_eq!(last(ann.written(&history, None, Unit::Bytes, Period::Hour)), Some(0.0));
        assert_eq!(last(ann.written(&history, Some("salaries"), Unit::Messages, Period::Hour)), None);
        assert_eq!(ann.size(&history, "orders", Period::Hour), None);
        assert_eq!(ann.rate(&history, "orders"), Some(Amount { messages: 30.0, bytes: 0.0 }));
        assert_eq!(ann.rate(&history, "salaries"), None);
    }
}
