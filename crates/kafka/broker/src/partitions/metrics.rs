//! Counters of a topic, as Kafka's `BrokerTopicMetrics` names them.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::metrics::table::topics as table;
use crate::metrics::{Metric, PerThread};

/// A counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds to it.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// The current value.
    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

macro_rules! counters {
    (
        $(#[$of_struct:meta])+
        $name:ident { $($(#[$doc:meta])+ $field:ident = $metric:ident,)+ }
        $($more:ident: $type:ty)?
    ) => {
        $(#[$of_struct])+
        #[derive(Debug, Default)]
        pub struct $name {
            $($(#[$doc])+ pub $field: Counter,)+
            $($more: $type,)?
        }

        impl $name {
            fn values(&self) -> impl Iterator<Item = (&'static Metric, u64)> + use<> {
                [$((&table::$metric, self.$field.value()),)+].into_iter()
            }

            fn add_values(&self, other: &Self) {
                $(self.$field.add(other.$field.value());)+
            }
        }
    };
}

counters! {
    /// What producers send to a topic. Each IO thread has counters of its own, since each produce request changes them.
    ProduceCounters {
        /// Records appended for producers.
        messages_in = MESSAGES_IN,
        /// Bytes appended for producers.
        bytes_in = BYTES_IN,
        /// Partitions that produce requests named.
        total_produce_requests = PRODUCE_REQUESTS,
    }
}

counters! {
    /// Counters of a topic on this node since it started.
    TopicMetrics {
        /// Bytes sent to consumers.
        bytes_out = BYTES_OUT,
        /// Bytes of batches refused for their size.
        bytes_rejected = BYTES_REJECTED,
        /// Partitions whose produce failed, except for errors that clients cause in normal operation.
        failed_produce_requests = FAILED_PRODUCE_REQUESTS,
        /// Partitions that fetch requests read.
        total_fetch_requests = FETCH_REQUESTS,
        /// Partitions whose fetch failed, except for errors that clients cause in normal operation.
        failed_fetch_requests = FAILED_FETCH_REQUESTS,
        /// Batches refused because a compacted topic needs keys.
        no_key_compacted_topic_records = NO_KEY_RECORDS,
        /// Batches with an unknown magic or an invalid header.
        invalid_magic_number_records = INVALID_MAGIC_RECORDS,
        /// Batches with a wrong checksum.
        invalid_message_crc_records = INVALID_CRC_RECORDS,
        /// Batches whose offsets or sequence numbers are out of order.
        invalid_offset_or_sequence_records = INVALID_OFFSET_RECORDS,
        /// Records refused because they break the topic's contract.
        contract_refused_records = CONTRACT_REFUSED_RECORDS,
        /// Records stored although they break it.
        contract_warned_records = CONTRACT_WARNED_RECORDS,
    }
    produced: PerThread<ProduceCounters>
}

impl TopicMetrics {
    /// The counters of producers to which the current thread adds.
    pub fn produced(&self) -> &ProduceCounters {
        self.produced.own()
    }

    /// Each counter with its metric.
    pub(crate) fn counters(&self) -> impl Iterator<Item = (&'static Metric, u64)> {
        let produced = ProduceCounters::default();
        self.produced.all().for_each(|of_thread| produced.add_values(of_thread));
        produced.values().chain(self.values())
    }

    /// Adds the counters of another topic.
    pub(super) fn add(&self, other: &Self) {
        self.add_values(other);
        other.produced.all().for_each(|of_thread| self.produced().add_values(of_thread));
    }
}
