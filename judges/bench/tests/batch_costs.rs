//! What a further small batch in a request costs a broker: no allocation, one write, and at most one read for each consumer.

use ottla_bench::allocations::{self, Counting};
use ottla_broker::testing::{Rig, TOPIC_ID, idempotent_batch};
use ottla_broker_server::testing::answer;
use ottla_io::{Disk, OpenMode};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_wire::api::{RequestBody, ResponseBody};

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Enough for all buffers of a partition to have their final size.
const STEPS: i32 = 20;

#[derive(Debug, Clone, Copy, Default)]
struct Cost {
    allocations: u64,
    /// Each is a system call on a real disk.
    disk_operations: u64,
}

async fn measure(rig: &Rig, request: RequestBody) -> (ResponseBody, Cost) {
    let operations_before = rig.disk.counters().operations();
    let allocations_before = allocations::count();
    let response = answer(&rig.broker, request).await;

    let allocations = allocations::count() - allocations_before;
    (response, Cost { allocations, disk_operations: rig.disk.counters().operations() - operations_before })
}

fn produce(partitions: i32, step: i32) -> RequestBody {
    let partition = |index| PartitionProduceData {
        index,
        records: Some(idempotent_batch(1, 0, step)),
        ..Default::default()
    };
    let topic = TopicProduceData {
        topic_id: TOPIC_ID,
        partition_data: (0..partitions).map(partition).collect(),
        ..Default::default()
    };
    ProduceRequest { acks: -1, topic_data: vec![topic], ..Default::default() }.into()
}

fn fetch(partitions: i32, step: i32, session_id: i32) -> RequestBody {
    let partition = |partition| FetchPartition {
        partition,
        fetch_offset: step.into(),
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let topic = FetchTopic {
        topic_id: TOPIC_ID,
        partitions: (0..partitions).map(partition).collect(),
        ..Default::default()
    };
    FetchRequest { session_id, session_epoch: step, topics: vec![topic], ..Default::default() }.into()
}

/// What the simulated disk allocates for the last of a partition's writes.
fn allocations_of_write(rig: &Rig) -> u64 {
    let file = rig.disk.open("/scratch".as_ref(), OpenMode::Create).expect("the disk works");
    let batch = idempotent_batch(1, 0, 0);

    let mut before = 0;
    for step in 0..STEPS as u64 {
        before = allocations::count();
        file.write_all_at(&batch, step * batch.len() as u64).expect("the disk works");
    }
    allocations::count() - before
}

/// The costs of a produce request and of a fetch with one batch for each partition.
async fn costs(partitions: i32) -> [Cost; 2] {
    let rig = Rig::new();
    rig.create_topic(partitions as usize);

    let mut session_id = 0;
    let mut costs = [Cost::default(); 2];
    for step in 0..STEPS {
        let (_, produced) = measure(&rig, produce(partitions, step)).await;
        let (ResponseBody::Fetch(response), fetched) =
            measure(&rig, fetch(partitions, step, session_id)).await
        else {
            panic!("no fetch")
        };

        let records = response.responses[0].partitions.iter().flat_map(|partition| &partition.records);
        assert_eq!(records.filter(|records| !records.is_empty()).count(), partitions as usize);
        session_id = response.session_id;
        costs = [produced, fetched];
    }

    costs[0].allocations -= costs[0].disk_operations * allocations_of_write(&rig);
    costs
}

#[tokio::test]
async fn batch_takes_one_disk_operation_and_no_allocation() {
    for (few, many) in costs(4).await.into_iter().zip(costs(100).await) {
        assert_eq!([few.disk_operations, many.disk_operations], [4, 100]);
        // The counts include the client's encoding and decoding. Some lists and buffers grow by doubling.
        assert!(
            (1..=30).contains(&few.allocations) && many.allocations <= few.allocations + 10,
            "{few:?} and {many:?}"
        );
    }
}
