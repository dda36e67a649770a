//! Repeats the erasures for materialized views that were restored to an earlier point in time. Their state has the erased people, and
//! the orders have removed all old rows from their topics.

use std::collections::{BTreeMap, BTreeSet};

use ottla_backup::restore::OutdatedViews;
use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_client::Admin;
use ottla_console::RecordFilter;
use ottla_forget::{Offsets, Order, PartitionId};
use ottla_forget_client::store_order;
use ottla_mirror::listed;
use ottla_record::{Offset, Timestamp};
use serde_json::{Value, json};

use super::services::{Services, TIMEOUT, items, text};
use super::{SEARCH_TIMEOUT, search};

/// What the plan of the restore says about them.
pub(in crate::tools::platform) fn warning(outdated: &OutdatedViews) -> String {
    format!(
        "the restore point is before an erasure, so the materialized views that read or write these topics will be \
         rebuilt, and their consumers will receive all rows again: {}",
        listed(&outdated.topics)
    )
}

/// Rebuilds the views, or tells the user how to do it.
pub(in crate::tools::platform) async fn rebuild(
    arguments: &Arguments,
    admin: &Admin,
    outdated: &OutdatedViews,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    writeln!(console.out(), "Rebuilding the materialized views that are older than an erasure.")?;
    console.flush()?;

    let rebuilt = match Services::find(arguments, admin).await {
        Ok(services) => erase_nobody(&services, admin, outdated).await,
        Err(Stop::Failed(error)) => Err(format!("{error:#}")),
        Err(stop) => return Err(stop),
    };
    if let Err(cause) = rebuilt {
        writeln!(
            console.err()?,
            "Warning: materialized views may contain erased people and lack other rows. To rebuild them, run each \
             ottla forget command from after the restore point again. Cause: {cause}"
        )?;
    }
    Ok(())
}

/// An erasure rebuilds views from their sources, which are restored without the person. So it need not know who that was.
async fn erase_nobody(services: &Services, admin: &Admin, outdated: &OutdatedViews) -> Result<(), String> {
    let id = random_uuid();
    let nobody = RecordFilter::of_text(&id.to_string())?.search().to_json();
    let request =
        json!({ "search": nobody, "topics": outdated.topics, "order": id.to_string(), "isRestore": true });

    let lineage = services.sql.call("/erasures/topics", Some(&request), TIMEOUT).await?;
    if !lineage["views"].is_array() {
        return Err("the SQL server runs an earlier release".to_owned());
    }

    // The SQL server erases only for an order.
    let described =
        search::describe(admin, outdated.topics.iter().take(1)).await.map_err(|error| error.to_string())?;
    let topic = described.first().ok_or("no restored topic exists")?;
    let partition = PartitionId { topic_id: topic.id, partition: 0 };
    let partitions = BTreeMap::from([(partition, Offsets::purging(Offset(0)))]);
    let order = Order { id, principal: String::new(), time: Timestamp::NONE, partitions };
    store_order(admin, &order, &[]).await.map_err(|error| error.0)?;
    services.sql.call("/erasures", Some(&request), SEARCH_TIMEOUT).await?;

    let orders = json!({ "orders": [id.to_string()] });
    let status = services.sql.call("/erasures/status", Some(&orders), TIMEOUT).await?;
    let left_out = listed(left_out(&outdated.views, &lineage["views"], &status[id.to_string()]["notes"]));
    if left_out.is_empty() { Ok(()) } else { Err(format!("the rebuild has left out {left_out}")) }
}

/// A note for each view that is not rebuilt. `reached` and `notes` are lists from the SQL server.
fn left_out(restored: &BTreeSet<String>, reached: &Value, notes: &Value) -> Vec<String> {
    let notes = items(notes).map(text).filter(|note| note.starts_with("the view "));
    let mut notes: Vec<String> = notes.map(str::to_owned).collect();

    for view in restored {
        let start = format!("the view {view} (");
        if items(reached).all(|name| name != view) && notes.iter().all(|note| !note.starts_with(&start)) {
            notes.push(format!("{start}the SQL service that responds does not have it)"));
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_view_that_is_not_rebuilt_is_named_once() {
        let restored = ["rebuilt", "forbidden", "unknown"].map(str::to_owned).into();
        let notes = json!(["the view forbidden (requires READ)", "the result of a query"]);

        let left_out = left_out(&restored, &json!(["rebuilt"]), &notes);

        assert_eq!(
            left_out,
            [
                "the view forbidden (requires READ)",
                "the view unknown (the SQL service that responds does not have it)"
            ]
        );
    }
}
