//! Repeats the erasures for materialized views that were restored to an earlier point in time. Their state has the erased people, and
//! the orders have removed all old rows from their topics.

use std::collections::BTreeMap;

use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_client::Admin;
use ottla_console::RecordFilter;
use ottla_forget::{Offsets, Order, PartitionId};
use ottla_forget_client::store_order;
use ottla_mirror::listed;
use ottla_record::{Offset, Timestamp};
use serde_json::json;

use super::services::{Services, TIMEOUT, items, text};
use super::{SEARCH_TIMEOUT, search};

/// Rebuilds the views that read these topics, or tells the user how to do it.
pub(in crate::tools::platform) async fn rebuild(
    arguments: &Arguments,
    admin: &Admin,
    topics: &[String],
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    writeln!(console.out(), "The materialized views are older than an erasure, and are being rebuilt.")?;
    console.flush()?;

    let rebuilt = match Services::find(arguments, admin).await {
        Ok(services) => erase_nobody(&services, admin, topics).await,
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
async fn erase_nobody(services: &Services, admin: &Admin, topics: &[String]) -> Result<(), String> {
    let id = random_uuid();
    let nobody = RecordFilter::of_text(&id.to_string())?.search().to_json();
    let request = json!({ "search": nobody, "topics": topics, "order": id.to_string() });

    let preview = services.sql.call("/erasures/preview", Some(&request), SEARCH_TIMEOUT).await?;
    if preview["hasExpiredSources"] == true {
        return Err(
            "some views cannot be rebuilt from their sources, so their state must be searched".to_owned()
        );
    }

    // The SQL server erases only for an order.
    let described =
        search::describe(admin, topics.iter().take(1)).await.map_err(|error| error.to_string())?;
    let topic = described.first().ok_or("no restored topic exists")?;
    let partition = PartitionId { topic_id: topic.id, partition: 0 };
    let partitions = BTreeMap::from([(partition, Offsets::purging(Offset(0)))]);
    let order = Order { id, principal: String::new(), time: Timestamp::NONE, partitions };
    store_order(admin, &order, &[]).await.map_err(|error| error.0)?;
    services.sql.call("/erasures", Some(&request), SEARCH_TIMEOUT).await?;

    let orders = json!({ "orders": [id.to_string()] });
    let status = services.sql.call("/erasures/status", Some(&orders), TIMEOUT).await?;
    let notes = items(&status[id.to_string()]["notes"]).map(text);
    let left_out = listed(notes.filter(|note| note.starts_with("the view ")));
    if left_out.is_empty() { Ok(()) } else { Err(format!("the erasure has not reached {left_out}")) }
}
