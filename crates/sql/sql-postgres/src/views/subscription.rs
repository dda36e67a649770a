//! `SUBSCRIBE`: the rows of a view, and then its changes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringArray, new_null_array};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::change_filter::ChangeFilter;
use super::client::{ViewClient, ViewDescription};
use super::json::{Fields, fields_of, read_objects};
use super::snapshots::Snapshot;
use super::table::schema;
use crate::answer::AnswerColumn;
use crate::error::{QueryError, Result, code};
use crate::functions::Context;
use crate::topics::{Cluster, Follower};

/// How often a subscriber looks whether its view has other columns, or is gone.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct Subscription {
    cluster: Arc<Cluster>,
    view: Arc<ViewDescription>,
    pub(super) fields: Fields,
    pub(super) filter: Option<ChangeFilter>,
    schema: SchemaRef,
}

impl Subscription {
    pub(crate) fn new(cluster: Arc<Cluster>, view: Arc<ViewDescription>, context: &Context) -> Result<Self> {
        if !cluster.source.masks.of(&view.name).is_empty() {
            let message = format!(
                "{} has fields that ottla.console.masks hides, so SUBSCRIBE needs the role administer",
                view.name
            );
            return Err(QueryError::new(code::DENIED, message));
        }
        let fields = fields_of(&view.shape, context)?;
        let own =
            [("_change", DataType::Utf8), ("_key", DataType::Utf8), ("_time", context.zone().data_type())];
        let all: Fields = own
            .into_iter()
            .map(|(name, data_type)| (name.to_owned(), data_type))
            .chain(fields.clone())
            .collect();
        Ok(Self { cluster, view, fields, filter: None, schema: schema(&all) })
    }

    pub(super) fn columns(&self) -> Vec<AnswerColumn> {
        self.schema.fields().iter().map(|field| AnswerColumn::of_field(field)).collect()
    }

    /// Both sources have the columns `_key`, `_time` and `_value`. A snapshot that is not sent only tells the filter which rows match.
    pub(crate) fn stream(
        self,
        snapshot: Option<Snapshot>,
        sends_snapshot: bool,
        follower: Follower,
    ) -> SendableRecordBatchStream {
        let schema = Arc::clone(&self.schema);
        let next = |mut follower: Follower| async move {
            Ok::<_, DataFusionError>(Some((follower.next().await?, follower)))
        };
        let first = stream::iter(snapshot).flatten().map_ok(move |records| (Some(records), sends_snapshot));
        let records =
            Box::pin(first.chain(stream::try_unfold(follower, next).map_ok(|records| (records, true))));
        let rows = stream::try_unfold(
            (self, records, Instant::now()),
            |(mut subscription, mut records, mut checked)| async move {
                let Some((next, is_sent)) = records.next().await.transpose()? else { return Ok(None) };
                let Some(mut next) = next else {
                    return Ok(Some((subscription.progress_row()?, (subscription, records, checked))));
                };

                // A row that seems to leave the filter may be one of a replacement with other columns.
                let mut is_doubtful = false;
                if let Some(filter) = &mut subscription.filter {
                    next = filter.apply(&next)?;
                    is_doubtful = next.column(2).null_count() > 0;
                }
                if !is_sent {
                    next = RecordBatch::new_empty(next.schema());
                }

                let (rows, misfits) = subscription.rows(&next)?;
                is_doubtful |= misfits > 0;
                if is_doubtful || checked.elapsed() > CHECK_INTERVAL {
                    subscription
                        .check(if is_doubtful { CHECK_INTERVAL } else { CHECK_INTERVAL / 20 })
                        .await?;
                    checked = Instant::now();
                }
                Ok(Some((rows, (subscription, records, checked))))
            },
        );
        Box::pin(RecordBatchStreamAdapter::new(schema, rows))
    }

    /// The subscription goes on while the server does not answer.
    async fn check(&self, limit: Duration) -> Result<()> {
        let described =
            tokio::time::timeout(limit, ViewClient(&self.cluster).describe(&self.view.name, false)).await;
        match described {
            Ok(Ok(now)) if !now.shape.extends(&self.view.shape) => Err(QueryError::new(
                code::REMOVED,
                format!("the view {} now has other columns; subscribe again", now.name),
            )),
            // The filter does not know which of the replaced rows it has sent.
            Ok(Ok(now))
                if self.filter.is_some() && self.view.only_appends && now.build != self.view.build =>
            {
                Err(QueryError::new(
                    code::REMOVED,
                    format!("the view {} was rebuilt; subscribe again", now.name),
                ))
            }
            Ok(Err(error)) if error.code == code::NO_TABLE => Err(error),
            _ => Ok(()),
        }
    }

    fn progress_row(&self) -> Result<RecordBatch> {
        let mut columns: Vec<_> =
            self.schema.fields().iter().map(|field| new_null_array(field.data_type(), 1)).collect();
        columns[0] = Arc::new(StringArray::from(vec!["progress"]));
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }

    /// A row that is deleted has the columns of its key. Also returns the number of values that have not fitted.
    fn rows(&self, records: &RecordBatch) -> Result<(RecordBatch, i64)> {
        let (keys, values) = (records.column(0).as_string::<i32>(), records.column(2).as_string::<i32>());
        let changes = (0..values.len()).map(|index| if values.is_valid(index) { "upsert" } else { "delete" });
        let changes: ArrayRef = Arc::new(StringArray::from_iter_values(changes));
        let (columns, misfits) =
            read_objects(values.iter().zip(keys).map(|(value, key)| value.or(key)), &self.fields)?;
        let columns = [&[changes][..], &records.columns()[..2], &columns].concat();
        Ok((RecordBatch::try_new(Arc::clone(&self.schema), columns)?, misfits))
    }
}
