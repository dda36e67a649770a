//! Operations that exceed a quota.

use super::*;

/// A controller that refuses topic `b` in this many requests, as the quota is exhausted.
fn cluster_over_quota(refusals: usize) -> Nodes {
    let mut round = 0;
    cluster(move |asked| {
        let RequestBody::CreateTopics(request) = &asked.body else { panic!("{asked:?}") };
        round += 1;
        let is_over = round <= refusals;
        let result = |name: &str| match (name, is_over) {
            ("b", true) => created(name, ErrorCode::ThrottlingQuotaExceeded),
            _ => created(name, ErrorCode::None),
        };
        let topics = request.topics.iter().map(|topic| result(&topic.name)).collect();
        let throttle_time_ms = if is_over { 2000 } else { 0 };
        CreateTopicsResponse { topics, throttle_time_ms, ..CreateTopicsResponse::default() }.into()
    })
}

async fn create(admin: &Admin) -> [Result<(), ErrorCode>; 2] {
    let topics = ["a", "b"].map(|name| NewTopic::new(name, None, None));
    let results = admin.create_topics(&topics, CreateTopicsOptions::default()).await.unwrap();
    ["a", "b"].map(|name| results[name].as_ref().map(drop).map_err(ClientError::code))
}

#[tokio::test(start_paused = true)]
async fn throttled_topic_is_created_later() {
    let nodes = cluster_over_quota(2);
    let started = Instant::now();
    assert_eq!(create(&admin(&nodes)).await, [Ok(()), Ok(())]);
    // Each time the client waits for the throttle time of the response.
    assert_eq!(started.elapsed().as_secs(), 4);
    let asked = nodes.log().into_iter().filter_map(|asked| match asked.body {
        RequestBody::CreateTopics(request) => Some(request.topics.len()),
        _ => None,
    });
    assert_eq!(asked.collect::<Vec<_>>(), [2, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn quota_error_is_returned_after_timeout() {
    let refused = [Ok(()), Err(ErrorCode::ThrottlingQuotaExceeded)];
    let admin = admin(&cluster_over_quota(usize::MAX)).with_timeout(Duration::from_secs(5));
    let started = Instant::now();
    assert_eq!(create(&admin).await, refused);
    assert_eq!(started.elapsed().as_secs(), 5);
    assert_eq!(create(&self::admin(&cluster_over_quota(1)).without_quota_retries()).await, refused);
}
