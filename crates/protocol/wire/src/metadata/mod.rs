//! The records of `__cluster_metadata`, the log that the controllers agree on (KIP-500).
//!
//! [`MetadataRecord`] is any of them; it is read and written with a frame that has its type and version.

use crate::records::framed_records;

pub mod abort_transaction;
pub mod access_control_entry;
pub mod begin_transaction;
pub mod broker_registration_change;
pub mod clear_elr;
pub mod client_quota;
pub mod config;
pub mod delegation_token;
pub mod end_transaction;
pub mod feature_level;
pub mod fence_broker;
pub mod no_op;
pub mod partition;
pub mod partition_change;
pub mod producer_ids;
pub mod register_broker;
pub mod register_controller;
pub mod remove_access_control_entry;
pub mod remove_delegation_token;
pub mod remove_topic;
pub mod remove_user_scram_credential;
pub mod topic;
pub mod unfence_broker;
pub mod unregister_broker;
pub mod unregister_controller;
pub mod user_scram_credential;
pub mod zk_migration_state;

framed_records! {
    /// A record of `__cluster_metadata`.
    MetadataRecord("metadata record")
    0 RegisterBroker(register_broker::RegisterBrokerRecord);
    1 UnregisterBroker(unregister_broker::UnregisterBrokerRecord);
    2 Topic(topic::TopicRecord);
    3 Partition(partition::PartitionRecord);
    4 Config(config::ConfigRecord);
    5 PartitionChange(partition_change::PartitionChangeRecord);
    7 FenceBroker(fence_broker::FenceBrokerRecord);
    8 UnfenceBroker(unfence_broker::UnfenceBrokerRecord);
    9 RemoveTopic(remove_topic::RemoveTopicRecord);
    10 DelegationToken(delegation_token::DelegationTokenRecord);
    11 UserScramCredential(user_scram_credential::UserScramCredentialRecord);
    12 FeatureLevel(feature_level::FeatureLevelRecord);
    14 ClientQuota(client_quota::ClientQuotaRecord);
    15 ProducerIds(producer_ids::ProducerIdsRecord);
    17 BrokerRegistrationChange(broker_registration_change::BrokerRegistrationChangeRecord);
    18 AccessControlEntry(access_control_entry::AccessControlEntryRecord);
    19 RemoveAccessControlEntry(remove_access_control_entry::RemoveAccessControlEntryRecord);
    20 NoOp(no_op::NoOpRecord);
    21 ZkMigrationState(zk_migration_state::ZkMigrationStateRecord);
    22 RemoveUserScramCredential(remove_user_scram_credential::RemoveUserScramCredentialRecord);
    23 BeginTransaction(begin_transaction::BeginTransactionRecord);
    24 EndTransaction(end_transaction::EndTransactionRecord);
    25 AbortTransaction(abort_transaction::AbortTransactionRecord);
    26 RemoveDelegationToken(remove_delegation_token::RemoveDelegationTokenRecord);
    27 RegisterController(register_controller::RegisterControllerRecord);
    28 ClearElr(clear_elr::ClearElrRecord);
    29 UnregisterController(unregister_controller::UnregisterControllerRecord);
}
