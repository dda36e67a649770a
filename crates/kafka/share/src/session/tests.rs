use super::*;

const CONNECTION: ConnectionId = ConnectionId(1);

fn key(member: &str) -> SessionKey {
    SessionKey { group_id: "group".into(), member_id: member.into() }
}

fn header(key: &SessionKey, epoch: i32) -> FetchHeader<'_> {
    FetchHeader { key, epoch, has_acknowledgements: false, connection: CONNECTION }
}

fn partitions(numbers: &[i32]) -> Vec<TopicIdPartition> {
    numbers.iter().map(|&partition| TopicIdPartition { topic_id: Uuid([7; 16]), partition }).collect()
}

#[test]
fn session_epoch_advances_with_each_request() {
    let (mut sessions, key) = (ShareSessions::new(10), key("a"));
    assert_eq!(sessions.begin_fetch(&header(&key, 1), &[], &[]), Err(ErrorCode::ShareSessionNotFound));
    assert_eq!(sessions.acknowledge(&key, 0), Err(ErrorCode::InvalidShareSessionEpoch));
    assert_eq!(sessions.begin_fetch(&header(&key, 0), &partitions(&[0, 1]), &[]), Ok(partitions(&[0, 1])));
    assert_eq!(sessions.acknowledge(&key, 1), Ok(()));
    assert_eq!(sessions.begin_fetch(&header(&key, 1), &[], &[]), Err(ErrorCode::InvalidShareSessionEpoch));
    let fetched = sessions.begin_fetch(&header(&key, 2), &partitions(&[5, 1]), &partitions(&[0]));
    assert_eq!(fetched, Ok(partitions(&[1, 5])));
    assert_eq!(sessions.begin_fetch(&header(&key, 3), &[], &[]), Ok(partitions(&[5, 1])), "in turns");
    assert_eq!(sessions.begin_fetch(&header(&key, -1), &[], &[]), Ok(vec![]));
    assert_eq!(sessions.close(&key), Some(partitions(&[1, 5])));
    assert_eq!(sessions.acknowledge(&key, -1), Err(ErrorCode::ShareSessionNotFound));
}

#[test]
fn session_epoch_wraps_to_one() {
    assert_eq!([next_epoch(0), next_epoch(i32::MAX)], [1, 1]);
}

#[test]
fn opening_request_cannot_acknowledge() {
    let (mut sessions, key) = (ShareSessions::new(10), key("a"));
    let header = FetchHeader { has_acknowledgements: true, ..header(&key, 0) };
    assert_eq!(sessions.begin_fetch(&header, &partitions(&[0]), &[]), Err(ErrorCode::InvalidRequest));
    assert!(sessions.is_empty());
}

#[test]
fn session_can_be_reopened_at_the_limit() {
    let (mut sessions, first, second) = (ShareSessions::new(1), key("a"), key("b"));
    assert!(sessions.begin_fetch(&header(&first, 0), &[], &[]).is_ok());
    let refused = sessions.begin_fetch(&header(&second, 0), &[], &[]);
    assert_eq!(refused, Err(ErrorCode::ShareSessionLimitReached));
    assert!(sessions.begin_fetch(&header(&first, 0), &[], &[]).is_ok());
    assert_eq!(sessions.len(), 1);
}

#[test]
fn sessions_close_with_their_connection() {
    let (mut sessions, first, second) = (ShareSessions::new(10), key("a"), key("b"));
    let other = FetchHeader { connection: ConnectionId(2), ..header(&second, 0) };
    assert!(sessions.begin_fetch(&header(&first, 0), &partitions(&[3]), &[]).is_ok());
    assert!(sessions.begin_fetch(&other, &[], &[]).is_ok());
    assert_eq!(sessions.close_connection(CONNECTION), [(first, partitions(&[3]))]);
    assert!(sessions.has_group("group") && !sessions.has_group("other"));
    assert_eq!(sessions.close_connection(ConnectionId(2)).len(), 1);
    assert!(!sessions.has_group("group"));
}

#[test]
fn unchanged_partitions_are_omitted() {
    let (mut sessions, key) = (ShareSessions::new(10), key("a"));
    let all = partitions(&[0, 1, 2]);
    assert!(sessions.begin_fetch(&header(&key, 0), &all[..2], &[]).is_ok());
    let mut fetch = |epoch: i32, wanted: &[TopicIdPartition], with_records: i32, with_error: i32| {
        let fetched = sessions.begin_fetch(&header(&key, epoch), wanted, &[]).unwrap();
        let mut answers = fetched;
        let answer = |partition: &TopicIdPartition| PartitionAnswer {
            partition: *partition,
            has_records: partition.partition == with_records,
            has_error: partition.partition == with_error,
        };
        sessions.end_fetch(&header(&key, epoch), &mut answers, answer).unwrap();
        let mut partitions: Vec<i32> = answers.iter().map(|answer| answer.partition).collect();
        partitions.sort_unstable();
        partitions
    };
    assert!(fetch(1, &[], -1, -1).is_empty());
    assert_eq!(fetch(2, &all[2..], 0, -1), [0, 2], "one has records, another is new");
    assert_eq!(fetch(3, &[], -1, 1), [1]);
    assert_eq!(fetch(4, &[], -1, -1), [1], "its error is gone");
    assert!(fetch(5, &[], -1, -1).is_empty());
}

#[test]
fn end_fetch_refuses_an_old_epoch() {
    let (mut sessions, key) = (ShareSessions::new(10), key("a"));
    let late = header(&key, 1);
    assert!(sessions.begin_fetch(&header(&key, 0), &[], &[]).is_ok());
    assert!(sessions.begin_fetch(&late, &[], &[]).is_ok());
    assert_eq!(sessions.acknowledge(&key, 2), Ok(()));
    let answer = |partition: &TopicIdPartition| PartitionAnswer {
        partition: *partition,
        has_records: false,
        has_error: false,
    };
    let ended = sessions.end_fetch(&late, &mut partitions(&[0]), answer);
    assert_eq!(ended, Err(ErrorCode::InvalidShareSessionEpoch));
}
