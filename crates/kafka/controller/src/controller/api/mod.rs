//! The requests that the controller processes, one file for each API.

mod allocate_producer_ids;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition;
mod alter_partition_reassignments;
mod alter_user_scram_credentials;
mod assign_replicas_to_dirs;
mod broker_heartbeat;
mod broker_registration;
mod controller_registration;
pub(super) mod create_acls;
mod create_delegation_token;
mod create_partitions;
mod create_topics;
mod delete_acls;
mod delete_topics;
mod elect_leaders;
mod expire_delegation_token;
mod incremental_alter_configs;
mod list_partition_reassignments;
mod renew_delegation_token;
mod unregister_broker;
mod unregister_controller;
mod update_features;

pub use update_features::UpdatedFeatures;
