//! `UnregisterControllerRecord`, type 29 of the records of `__cluster_metadata`.

use crate::Message;
use crate::codec::UnknownTaggedFields;

/// Written when a controller's registration is removed, from `metadata.version` 4.4-IV2 on (KIP-1312).
#[derive(Clone, Debug, PartialEq, Message)]
#[message(metadata = 29, valid = "0", flexible = "0+")]
pub struct UnregisterControllerRecord {
    /// Node id of the controller removed.
    pub controller_id: i32,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}
