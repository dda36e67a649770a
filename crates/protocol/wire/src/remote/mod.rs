//! The records of `__remote_log_metadata`, which list the segments in tiered storage (KIP-405).
//!
//! [`RemoteLogRecord`] is any of them; it is read and written with a frame that has its type and version.

use crate::records::framed_records;

pub mod remote_log_segment_metadata;
pub mod remote_log_segment_metadata_snapshot;
pub mod remote_log_segment_metadata_update;
pub mod remote_partition_delete_metadata;

framed_records! {
    /// A record of `__remote_log_metadata`.
    RemoteLogRecord("remote log metadata record")
    0 RemoteLogSegmentMetadata(remote_log_segment_metadata::RemoteLogSegmentMetadataRecord);
    1 RemoteLogSegmentMetadataUpdate(remote_log_segment_metadata_update::RemoteLogSegmentMetadataUpdateRecord);
    2 RemotePartitionDeleteMetadata(remote_partition_delete_metadata::RemotePartitionDeleteMetadataRecord);
    3 RemoteLogSegmentMetadataSnapshot(remote_log_segment_metadata_snapshot::RemoteLogSegmentMetadataSnapshotRecord);
}
