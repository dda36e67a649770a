//! Random sequences of calls and responses.

use super::*;

#[test]
fn any_sequence_of_calls_and_answers_keeps_the_invariants() {
    let codes = [
        E::ConcurrentTransactions,
        E::NotCoordinator,
        E::TransactionAbortable,
        E::UnknownProducerId,
        E::TransactionalIdAuthorizationFailed,
        E::ProducerFenced,
        E::RequestTimedOut,
    ];
    for seed in 1..2000_u64 {
        let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        let mut draw = |below: u64| {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            (random % below) as usize
        };
        let mut core = Core::new("id".to_owned());
        let observed = [V1, V2, OLD][draw(3)];
        let mut waits: Option<Arc<Completion>> = None;
        let mut on_its_way = None;
        for _ in 0..60 {
            match draw(9) {
                0 => waits = core.begin_init().ok().or(waits),
                1 => drop(core.begin()),
                2 | 3 => waits = core.begin_end(draw(2) == 0, Some([V1, V2][draw(2)])).ok().or(waits),
                4 => drop(core.send_offsets(offsets(&[0, 1]), group())),
                5 => drop(core.enlist(partition(draw(3) as i32))),
                6 if draw(4) == 0 => core.batch_failed(codes[draw(7)], "failed"),
                7 => core.drained(),
                _ => {}
            }
            if waits.as_ref().is_some_and(|waits| waits.result().is_some()) {
                let _ = result_of(&waits.take().unwrap());
            }
            core.invariants();
            let request = match on_its_way.take() {
                Some(request) => request,
                None => match core.step(draw(2) == 0) {
                    Step::Send(request) => request,
                    _ => continue,
                },
            };
            if draw(3) == 0 {
                on_its_way = Some(request);
                continue;
            }
            core.observe(observed);
            let reply = match &request {
                _ if draw(3) == 0 => Err(codes[draw(7)].into()),
                Request::Init { .. } => Ok(Reply::Initialized(identity(1))),
                Request::AddOffsets { .. } => Ok(Reply::OffsetsAdded),
                Request::End { .. } => Ok(Reply::Ended(None)),
                Request::AddPartitions { partitions, .. } => {
                    Ok(Reply::Partitions(partitions.iter().map(|p| (p.clone(), E::None)).collect()))
                }
                Request::CommitOffsets { offsets, .. } => {
                    Ok(Reply::Partitions(offsets.iter().map(|(p, _)| (p.clone(), E::None)).collect()))
                }
            };
            core.handle(&request, reply);
            core.invariants();
        }
    }
}
