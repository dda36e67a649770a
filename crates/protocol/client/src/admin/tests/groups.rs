//! OffsetFetch for many groups.

use ottla_wire::api::offset_fetch::OffsetFetchRequest;

use super::*;

fn offsets(request: &OffsetFetchRequest, code: impl Fn(&str) -> ErrorCode) -> Answer {
    let partition = OffsetFetchResponsePartitions { committed_offset: 7, ..Default::default() };
    let topic =
        OffsetFetchResponseTopics { name: "t".into(), partitions: vec![partition], ..Default::default() };
    let groups = request.groups.iter().map(|group| OffsetFetchResponseGroup {
        group_id: group.group_id.clone(),
        topics: vec![topic.clone()],
        error_code: code(&group.group_id).number(),
        ..Default::default()
    });
    OffsetFetchResponse { groups: groups.collect(), ..Default::default() }.into()
}

#[tokio::test(start_paused = true)]
async fn each_coordinator_gets_one_request() {
    let mut moved = false;
    let nodes = cluster(move |asked| match &asked.body {
        RequestBody::FindCoordinator(request) => {
            let coordinator = |key: &KafkaString| Coordinator {
                key: key.clone(),
                node_id: if &**key == "late" && !moved { 2 } else { 1 },
                error_code: if &**key == "secret" { ErrorCode::GroupAuthorizationFailed.number() } else { 0 },
                ..Coordinator::default()
            };
            let coordinators = request.coordinator_keys.iter().map(coordinator).collect();
            moved = true;
            FindCoordinatorResponse { coordinators, ..Default::default() }.into()
        }
        RequestBody::OffsetFetch(request) => {
            let is_first = asked.port == 9001;
            offsets(request, |_| if is_first { ErrorCode::None } else { ErrorCode::NotCoordinator })
        }
        _ => panic!("{asked:?}"),
    });
    let ids = ["a", "b", "late", "secret"].map(KafkaString::from);
    let results = admin(&nodes).list_offsets_of_groups(&ids).await;
    let offset = |group: &str| {
        let offsets = results[group].as_ref().map_err(ClientError::code)?;
        Ok(offsets[&TopicPartition::new("t", 0)].as_ref().unwrap().as_ref().unwrap().offset.0)
    };
    let refused = Err(ErrorCode::GroupAuthorizationFailed);
    assert_eq!(["a", "b", "late", "secret"].map(offset), [Ok(7), Ok(7), Ok(7), refused]);
    let fetches = nodes.log().into_iter().filter(|asked| asked.key == ApiKey::OffsetFetch);
    let mut counts: Vec<_> = fetches
        .map(|asked| match asked.body {
            RequestBody::OffsetFetch(request) => (asked.port, request.groups.len()),
            _ => panic!("{asked:?}"),
        })
        .collect();
    // The first two requests are sent at the same time.
    counts.sort_unstable();
    assert_eq!(counts, [(9001, 1), (9001, 2), (9002, 1)]);
}

#[tokio::test(start_paused = true)]
async fn old_nodes_get_one_request_per_group() {
    let nodes = cluster(|asked| match asked.key {
        ApiKey::FindCoordinator => FindCoordinatorResponse { node_id: 1, ..Default::default() }.into(),
        _ => OffsetFetchResponse::default().into(),
    });
    nodes.set_versions(ApiKey::FindCoordinator, 0, 3);
    nodes.set_versions(ApiKey::OffsetFetch, 0, 7);
    let admin = admin(&nodes);
    // The second call knows the coordinators.
    for _ in 0..2 {
        let results = admin.list_offsets_of_groups(&["a".into(), "b".into()]).await;
        assert!(results.len() == 2 && results.values().all(Result::is_ok), "{results:?}");
    }
}
