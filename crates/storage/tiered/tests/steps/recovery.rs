//! Segments that are listed again below the start of their log.

use ottla_record::Offset;
use ottla_tiered::recovery::{epochs_down_to, held};
use ottla_tiered::{Layout, Objects as _, SegmentState, Tier as _, expire};

use crate::rig::{Rig, run};

#[test]
fn held_segment_outlives_retention_and_is_read_from_its_held_offset() {
    let rig = Rig::copied(Layout::plain(String::new()));
    let segment = rig.segments().iter().next().cloned().expect("is copied");
    run(rig.with_leader_log(|log| log.maybe_increment_log_start_offset(Offset(6)).expect("moves")))
        .expect("leads");
    run(rig.write(segment.hold(Offset(2), rig.now()).into())).expect("writes");
    run(expire(&rig)).expect("waits");
    rig.pass(300_000);
    assert!(run(expire(&rig)).is_err_and(|error| error.to_string().contains("ottla recover tiers")));

    let segments = rig.segments();
    let lowered = rig.with_leader_log(move |log| {
        let target = held(&segments).expect("is held").0;
        let epochs = epochs_down_to(&segments, log.leader_epochs().entries(), log.log_start_offset(), target);
        log.lower_log_start_offset(&epochs).expect("moves");
        log.log_start_offset()
    });
    assert_eq!(run(lowered), Ok(Offset(2)));
    run(rig.write(vec![segment.release(rig.now())])).expect("writes");
    run(expire(&rig)).expect("goes on");
    assert_eq!(rig.segments().count(SegmentState::CopyFinished), 1);
    assert_eq!(rig.consume(2), (6, None));
}
