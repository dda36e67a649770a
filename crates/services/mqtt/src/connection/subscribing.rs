//! SUBSCRIBE and UNSUBSCRIBE.

use std::num::NonZeroU16;

use super::Actions;
use super::action::{Action, NewSubscription};
use super::open::Open;
use super::session::Subscription;
use crate::codec::{
    AckProperties, Fault, Packet, PacketType, Qos, Reason, RetainHandling, SubAck, Subscribe,
    SubscribeFilter, Unsubscribe,
};
use crate::topic::Filter;

/// A SUBSCRIBE that the server checks.
#[derive(Debug)]
pub(super) struct Subscribing {
    packet_id: NonZeroU16,
    /// In the client's order, with those that were refused at once.
    filters: Vec<Result<(Filter, Subscription), Reason>>,
}

impl Open {
    pub(super) fn subscribe(&mut self, subscribe: Subscribe, actions: &mut Actions) -> Result<(), Fault> {
        let Subscribe { packet_id, properties, filters } = subscribe;
        let mut checked = Vec::with_capacity(filters.len());
        let mut wanted = Vec::new();
        for SubscribeFilter { filter, mut options } in filters {
            let filter = self.check_filter(&filter, wanted.len());
            if self.is_bridge && filter.as_ref().is_ok_and(|filter| filter.share().is_none()) {
                // Messages must not go round in circles, and those that it retains must stay retained.
                (options.no_local, options.retain_as_published) = (true, true);
            }
            if options.no_local && filter.as_ref().is_ok_and(|filter| filter.share().is_some()) {
                return Err(Fault::protocol(
                    "SUBSCRIBE: a shared subscription cannot use the No Local option",
                ));
            }
            checked.push(filter.map(|filter| {
                let wants_retained = filter.share().is_none()
                    && match options.retain_handling {
                        RetainHandling::Send => true,
                        RetainHandling::SendIfNew => !self.session.subscriptions.contains_key(&filter),
                        RetainHandling::DontSend => false,
                    };
                wanted.push(NewSubscription { filter: filter.clone(), options, wants_retained });
                (filter, Subscription { options, identifier: properties.subscription_identifier })
            }));
        }
        self.subscribing = Some(Subscribing { packet_id, filters: checked });
        if wanted.is_empty() {
            self.subscribed(&[], actions);
        } else {
            actions.push(Action::Subscribe(wanted));
        }
        Ok(())
    }

    /// Checks a filter that comes behind others of the same packet.
    fn check_filter(&self, text: &str, others: usize) -> Result<Filter, Reason> {
        let filter = Filter::parse(text).map_err(|_| Reason::TopicFilterInvalid)?;
        if filter.share().is_some() && !self.limits.has_shared_subscriptions {
            return Err(Reason::SharedSubscriptionsNotSupported);
        }
        let subscriptions = &self.session.subscriptions;
        if !subscriptions.contains_key(&filter) && subscriptions.len() + others >= self.limits.filters_max {
            return Err(Reason::QuotaExceeded);
        }
        Ok(filter)
    }

    /// Answers SUBSCRIBE.
    pub(super) fn subscribed(&mut self, results: &[Result<(), Reason>], actions: &mut Actions) {
        let Some(Subscribing { packet_id, filters }) = self.subscribing.take() else { return };
        let wanted = filters.iter().filter(|filter| filter.is_ok()).count();
        assert_eq!(results.len(), wanted, "each filter needs one result");
        let mut results = results.iter().copied();
        let reasons = filters.into_iter().map(|filter| -> Result<Reason, Reason> {
            let (filter, subscription) = filter?;
            results.next().unwrap_or(Err(Reason::Unspecified))?;
            self.session.subscriptions.insert(filter, subscription);
            Ok(match subscription.options.qos.min(self.limits.qos_max) {
                Qos::AtMostOnce => Reason::Success,
                Qos::AtLeastOnce => Reason::GrantedQos1,
                Qos::ExactlyOnce => Reason::GrantedQos2,
            })
        });
        let fitting =
            |reason: Reason| if reason.fits(PacketType::SubAck) { reason } else { Reason::Unspecified };
        let reasons = reasons.map(|result| result.unwrap_or_else(fitting)).collect();
        actions.send(Packet::SubAck(SubAck { packet_id, properties: AckProperties::default(), reasons }));
    }

    pub(super) fn unsubscribe(&mut self, unsubscribe: &Unsubscribe, actions: &mut Actions) {
        let mut ended = Vec::new();
        let reasons = unsubscribe.filters.iter().map(|text| match Filter::parse(text) {
            Ok(filter) if self.session.subscriptions.remove(&filter).is_some() => {
                ended.push(filter);
                Reason::Success
            }
            Ok(_) => Reason::NoSubscriptionExisted,
            Err(_) => Reason::TopicFilterInvalid,
        });
        let (packet_id, reasons) = (unsubscribe.packet_id, reasons.collect());
        if !ended.is_empty() {
            actions.push(Action::Unsubscribe(ended));
        }
        actions.send(Packet::UnsubAck(SubAck { packet_id, properties: AckProperties::default(), reasons }));
    }
}
