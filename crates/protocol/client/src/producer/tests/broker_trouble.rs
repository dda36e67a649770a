//! Brokers that move partitions, throttle, hang or run out of space.

use super::*;

#[tokio::test(start_paused = true)]
async fn acks_0_finds_new_leader_after_disconnect() {
    let brokers = Brokers::new(&[1]);
    let producer = producer(&nodes(&brokers), &[("acks", "0")]);
    producer.send(&to(0, "first")).await.unwrap().done().await.unwrap();
    tokio::time::sleep(Duration::from_millis(1)).await;
    brokers.lock().leaders = vec![2];
    // The old leader can only refuse this record by closing the connection.
    producer.send(&to(0, "lost")).await.unwrap().done().await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    producer.send(&to(0, "second")).await.unwrap().done().await.unwrap();
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(brokers.lock().logs[&0], ["first", "second"]);
}

#[tokio::test(start_paused = true)]
async fn throttled_producer_waits_before_next_request() {
    let brokers = Brokers::new(&[1]);
    let shared = Arc::clone(&brokers);
    let nodes = Nodes::new(move |asked| {
        let mut answer = shared.lock().answer(asked);
        if let Answer::Body(body) = &mut answer
            && let ResponseBody::Produce(response) = &mut **body
        {
            response.throttle_time_ms = 5000;
        }
        answer
    });
    let producer = producer(&nodes, &[("linger.ms", "0"), ("request.timeout.ms", "1000")]);
    let started = Instant::now();
    producer.send(&to(0, "first")).await.unwrap().done().await.unwrap();
    assert!(started.elapsed() < Duration::from_secs(1));
    producer.send(&to(0, "second")).await.unwrap().done().await.unwrap();
    assert_eq!(started.elapsed().as_secs(), 5);
    assert_eq!(brokers.lock().logs[&0], ["first", "second"]);
}

#[tokio::test(start_paused = true)]
async fn partitions_of_blocked_broker_are_avoided() {
    let brokers = Brokers::new(&[1, 2]);
    let nodes = nodes(&brokers);
    nodes.silence(9002);
    let options = [("partitioner.availability.timeout.ms", "100"), ("batch.size", "1"), ("linger.ms", "0")];
    let producer = producer(&nodes, &options);
    producer.send(&to(1, "waits")).await.unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    for _ in 0..50 {
        let delivery = producer.send(&ProducerRecord::value("t", b"x")).await.unwrap();
        assert_eq!(delivery.result.partition, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn record_just_below_request_limit_is_sent() {
    let brokers = Brokers::new(&[1]);
    let producer = producer(&nodes(&brokers), &[]);
    let line = |length| "v".repeat(length);
    producer.send(&to(0, &line(1_048_489))).await.unwrap().done().await.unwrap();
    let error = producer.send(&to(0, &line(1_048_490))).await.unwrap_err();
    assert_eq!(error.to_string(), "the record is 1048577 bytes, which exceeds max.request.size (1048576)");
}

#[tokio::test(start_paused = true)]
async fn expired_records_report_last_error() {
    let brokers = Brokers::new(&[1]);
    brokers.lock().faults.extend([Fault::Refused(ErrorCode::KafkaStorageError); 99]);
    let options = [("request.timeout.ms", "1000"), ("delivery.timeout.ms", "3000")];
    let producer = producer(&nodes(&brokers), &options);
    let error = producer.send(&to(0, "x")).await.unwrap().done().await.unwrap_err().to_string();
    let expected = "1 record(s) for t-0 were not acknowledged within 3000 ms, the broker's last error was: \
                    KAFKA_STORAGE_ERROR: the broker's disk is full or has failed";
    assert!(error.starts_with(expected), "{error}");
}

#[tokio::test(start_paused = true)]
async fn ordered_records_do_not_overtake_an_expired_one() {
    for fault in [Fault::Refused(ErrorCode::NotEnoughReplicas), Fault::Lost] {
        let brokers = Brokers::new(&[1, 1]);
        brokers.lock().faults.extend([fault; 99]);
        let options = [("request.timeout.ms", "1000"), ("delivery.timeout.ms", "3000")];
        let producer = producer(&nodes(&brokers), &options);

        let mut order = SendOrder::default();
        let first = producer.send_in_order(&to(0, "first"), &mut order).await.unwrap();
        tokio::time::sleep(Duration::from_secs(2)).await;
        let second = producer.send_in_order(&to(0, "second"), &mut order).await.unwrap();

        // The outage ends before the second record's own timeout.
        first.done().await.unwrap_err();
        brokers.lock().faults.clear();
        second.done().await.unwrap_err();
        producer.send_in_order(&to(0, "third"), &mut order).await.unwrap_err();

        let mut repeat = SendOrder::default();
        for value in ["first", "second"] {
            producer.send_in_order(&to(0, value), &mut repeat).await.unwrap().done().await.unwrap();
        }
        assert_eq!(brokers.lock().logs[&0], ["first", "second"]);
    }
}

#[tokio::test(start_paused = true)]
async fn ordered_records_leave_no_gap_under_any_faults() {
    let options = [("request.timeout.ms", "500"), ("delivery.timeout.ms", "600"), ("batch.size", "100")];

    for seed in 0..150 {
        let brokers = unreliable(seed, 40);
        let producer = producer(&nodes(&brokers), &options);

        let mut order = SendOrder::default();
        for value in counted(50) {
            // The caller has not noticed the failure yet, and continues.
            let _ = producer.send_in_order(&to(0, &value), &mut order).await;
            tokio::time::sleep(Duration::from_millis(40)).await;
        }
        producer.flush().await;

        let log = brokers.lock().logs.get(&0).cloned().unwrap_or_default();
        assert_eq!(log, counted(log.len()), "seed {seed}");
    }
}
