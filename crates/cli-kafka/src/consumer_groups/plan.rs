//! The result of a reset: new offsets and how they are printed.

use std::collections::BTreeMap;

use ottla_cli_frame::Console;
use ottla_cli_frame::java::{CAPACITY, hash_of_partition, sort_as_map};
use ottla_client::TopicPartition;
use ottla_wire::KafkaString;

use super::csv::OffsetLine;

/// New offsets of one group.
pub(crate) type Plan = BTreeMap<TopicPartition, i64>;

/// A group's new offsets in the order of Java's map.
pub(crate) fn plan_lines(plan: &Plan) -> Vec<(TopicPartition, i64)> {
    let mut lines: Vec<_> = plan.iter().map(|(partition, offset)| (partition.clone(), *offset)).collect();
    sort_as_map(&mut lines, CAPACITY, |(partition, _)| {
        hash_of_partition(&partition.topic, partition.partition)
    });
    lines
}

/// Formats new offsets as CSV, without the group if there is only one.
pub(crate) fn export_plans(
    console: &mut Console<'_>,
    plans: &[(KafkaString, Plan)],
    is_single: bool,
) -> std::io::Result<()> {
    for (group, plan) in plans {
        for (partition, offset) in plan_lines(plan) {
            let group = (!is_single).then(|| group.as_str().to_owned());
            writeln!(console.out(), "{}", OffsetLine { group, partition, offset }.text())?;
        }
    }
    writeln!(console.out())
}

/// Prints the new offsets of one group.
pub(crate) fn write_plan(console: &mut Console<'_>, group: KafkaString, plan: Plan) -> std::io::Result<()> {
    write_plans(console, &[(group, plan)])
}

pub(super) fn write_plans(console: &mut Console<'_>, plans: &[(KafkaString, Plan)]) -> std::io::Result<()> {
    let longest = |texts: &mut dyn Iterator<Item = usize>| texts.fold(15, usize::max);
    let group_width = longest(&mut plans.iter().map(|(group, _)| group.chars().count()));
    let partitions = plans.iter().flat_map(|(_, plan)| plan.keys());
    let topic_width = longest(&mut partitions.map(|partition| partition.topic.chars().count()));
    let out = console.out();
    if !plans.is_empty() {
        write!(out, "\n{:group_width$} {:topic_width$} {:10} NEW-OFFSET", "GROUP", "TOPIC", "PARTITION")?;
    }
    for (group, plan) in plans {
        for (TopicPartition { topic, partition }, offset) in plan_lines(plan) {
            write!(out, "\n{:group_width$} {:topic_width$} {partition:<10} {offset}", &**group, &*topic)?;
        }
    }
    writeln!(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_stand_in_the_order_of_javas_map() {
        let plan = Plan::from([(TopicPartition::new("t", 0), 5), (TopicPartition::new("t", 1), 0)]);
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut console = Console::new(&mut out, &mut err);
        let plans = [(KafkaString::from("g"), plan)];
        write_plans(&mut console, &plans).unwrap();
        export_plans(&mut console, &plans, false).unwrap();
        let text = String::from_utf8(out).unwrap();
        let expected = "\nGROUP           TOPIC           PARTITION  NEW-OFFSET\n\
                        g               t               1          0\n\
                        g               t               0          5\ng,t,1,0\ng,t,0,5\n\n";
        assert_eq!(text, expected);
    }
}
