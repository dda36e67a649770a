//! Produce, versions 3 to 13: appends batches to the partitions that this node leads.
//!
//! Batches are appended when the request starts, before any wait, so that the requests of a connection are appended in
//! their order while their responses wait. Each batch is validated and changed in place in the frame, and written to
//! the log from there.
//!
//! Before the first batch of a transaction on a partition, the broker asks the transaction coordinator. Until the batch
//! is appended, no other request of the connection starts. The same holds while a batch waits for the schemas of its topic's contract.
//!
//! A request with a topic of `ottla.cross.zone=store` takes another way, through the [`entry`].

mod append;
mod batch;
mod decode;
mod entry;
mod find;
mod outcome;
mod refusal;
mod respond;
#[cfg(test)]
mod tests;
mod verify;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::select;
use ottla_broker::Broker;
use ottla_broker::contracts::Freshness;
use ottla_broker::partitions::{Registration, Wanted, flush_all};
use ottla_broker::request::RequestContext;
use ottla_broker::security::Access;
use ottla_replica::{Acknowledgement, Wait};
use ottla_wire::ErrorCode;
use ottla_zones::messages::append_epoch_fields;
use tokio::time::{Instant, timeout_at};

use self::append::{AppendContext, Appended};
use self::decode::Request;
use self::verify::{Verdict, Verification};
use super::{Reply, RequestError, Started};

/// The client id of Kafka's own admin client, which may write to internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";

/// For so long a leader that is cut off lets a forwarded request wait. The client's batches for other leaders wait behind it.
const ISOLATED_PATIENCE: Duration = Duration::from_secs(3);

/// The first version with tagged fields.
const TAGGED_VERSION_MIN: i16 = 9;

const ACKS_ALL: i16 = -1;
const ACKS_NONE: i16 = 0;
const ACKS_LEADER: i16 = 1;

/// Appends, and responds at once if there is nothing to wait for.
pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    mut body: BytesMut,
) -> Result<Started, RequestError> {
    let version = context.api_version;
    let request = Request::locate(&body, version)?;
    let mut verdicts = Vec::new();
    let access = context.access(broker);
    if broker.partitions.zones.is_on()
        && entry::must_queue(broker, &context, &request, &body, access.as_ref())
    {
        return Ok(entry::start(broker, context, &request, &body.freeze(), access.as_ref()));
    }
    if let Some(mut verification) =
        Verification::of(&broker.partitions, version, &request, &body, access.as_ref())
    {
        if let Some(question) = verification.begin(broker.now()) {
            let broker = Arc::clone(broker);
            return Ok(Started::Alone(Box::pin(async move {
                verification.ask(&broker, question).await;
                let verdicts = verification.into_verdicts();
                let mut appended = append(&broker, &context, &request, &mut body, &verdicts, access.as_ref());
                append_deferred(&broker, &context, &request, body, &mut appended).await;
                end(&broker, &context, &request, appended).await
            })));
        }
        verdicts = verification.into_verdicts();
    }
    let mut appended = append(broker, &context, &request, &mut body, &verdicts, access.as_ref());
    if appended.iter().any(|appended| appended.deferred.is_some()) {
        let broker = Arc::clone(broker);
        // In a task of its own, since a producer with acks=0 may close its connection meanwhile.
        let task = tokio::spawn(async move {
            append_deferred(&broker, &context, &request, body, &mut appended).await;
            end(&broker, &context, &request, appended).await
        });
        return Ok(Started::Alone(Box::pin(async {
            task.await.unwrap_or_else(|error| Reply::Close(error.to_string()))
        })));
    }
    // The batches are in the log; free the frame before the wait.
    drop(body);
    if !must_wait(&appended, request.acks) {
        return Ok(Started::Done(respond::reply(broker, &context, request.acks, appended)));
    }
    let broker = Arc::clone(broker);
    Ok(Started::Waiting(Box::pin(async move { end(&broker, &context, &request, appended).await })))
}

fn append(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: &Request,
    body: &mut BytesMut,
    verdicts: &[Verdict],
    access: Option<&Access>,
) -> Vec<Appended> {
    append::append(&append_context(broker, context, access, &Freshness::Unknown), request, body, verdicts)
}

fn append_context<'a>(
    broker: &'a Broker,
    context: &'a RequestContext,
    access: Option<&'a Access>,
    freshness: &'a Freshness,
) -> AppendContext<'a> {
    AppendContext {
        broker,
        partitions: &broker.partitions,
        version: context.api_version,
        may_write_internal_topics: context.client_id.as_deref() == Some(ADMIN_CLIENT_ID),
        now: broker.now(),
        access,
        request: context,
        contracts: &broker.contracts,
        freshness,
    }
}

/// Waits for the node's schemas if batches need that, and then appends these. Frees the frame.
async fn append_deferred(
    broker: &Broker,
    context: &RequestContext,
    request: &Request,
    mut body: BytesMut,
    appended: &mut [Appended],
) {
    let deferred = appended.iter().filter_map(|appended| appended.deferred.as_ref());
    let Some(may_refuse) = deferred.map(|deferred| deferred.may_refuse).max() else { return };
    let freshness = broker.contracts.catch_up(may_refuse).await;
    // The rights were checked before.
    append::append_deferred(&append_context(broker, context, None, &freshness), request, &mut body, appended);
}

/// Waits for the flush and the replicas, and returns the response.
async fn end(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: &Request,
    mut appended: Vec<Appended>,
) -> Reply {
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + timeout;
    flush(broker, &mut appended).await;
    if request.acks == ACKS_ALL {
        let waited = timeout_at(deadline, wait_for_replicas(&mut appended));
        if context.connection.origin.is_entry() {
            select(pin!(waited), Box::pin(broker.health.isolated(ISOLATED_PATIENCE))).await;
        } else {
            let _ = waited.await;
        }
        fail_unacknowledged(&mut appended);
        if context.connection.origin.is_entry() && context.api_version >= TAGGED_VERSION_MIN {
            name_append_epochs(&mut appended);
        }
    }
    respond::reply(broker, context, request.acks, appended)
}

fn must_wait(appended: &[Appended], acks: i16) -> bool {
    let is_done = |appended: &Appended| {
        appended.acknowledgement().is_none_or(|acknowledgement| acknowledgement == Acknowledgement::Done)
    };
    appended.iter().any(|appended| appended.must_flush || acks == ACKS_ALL && !is_done(appended))
}

/// Flushes the logs that require it, before the client or a consumer learns of the records.
async fn flush(broker: &Arc<Broker>, appended: &mut [Appended]) {
    let end = |appended: &Appended| {
        let (partition, Wait { offset, .. }) = appended.required.as_ref().filter(|_| appended.must_flush)?;
        Some((Arc::clone(partition), *offset))
    };
    let (unflushed, ends): (Vec<_>, Vec<_>) =
        appended.iter_mut().filter_map(|appended| end(appended).map(|end| (appended, end))).unzip();
    if ends.is_empty() {
        return;
    }
    for (appended, flushed) in unflushed.into_iter().zip(flush_all(&ends, broker.now()).await) {
        match flushed {
            // Otherwise clients of a node that stops would send batches again that it has.
            Ok(()) => appended.is_safe = appended.is_alone,
            Err(_) => appended.fail(ErrorCode::KafkaStorageError),
        }
    }
}

/// Waits until all in-sync replicas have the batches.
async fn wait_for_replicas(appended: &mut [Appended]) {
    // The response needs all of them, so one at a time is enough, and followers copy them together.
    for appended in appended.iter_mut().rev() {
        while appended.is_pending()
            && let Some((partition, wait)) = &appended.required
        {
            let mut registration = Registration::for_high_watermarks(1);
            registration.add(partition, Wanted::HighWatermark(wait.offset));
            registration.done().await;
        }
    }
}

/// By its offset and its epoch, an entry finds out whether a batch has survived this broker's leadership.
fn name_append_epochs(appended: &mut [Appended]) {
    for Appended { response, required, .. } in appended {
        if let Some((_, wait)) = required
            && response.error_code == ErrorCode::NotLeaderOrFollower.number()
        {
            response.unknown_tagged_fields = append_epoch_fields(wait.leader_epoch);
        }
    }
}

/// A partition that is still pending has timed out.
fn fail_unacknowledged(appended: &mut [Appended]) {
    for appended in appended {
        let is_offline = |appended: &Appended| {
            appended.required.as_ref().is_some_and(|(partition, _)| !partition.is_online())
        };
        let error = match appended.acknowledgement() {
            None | Some(Acknowledgement::Done) => continue,
            Some(Acknowledgement::NotEnoughReplicas) => ErrorCode::NotEnoughReplicasAfterAppend,
            Some(_) if is_offline(appended) => ErrorCode::KafkaStorageError,
            Some(Acknowledgement::Lost) => ErrorCode::NotLeaderOrFollower,
            Some(Acknowledgement::Pending) => ErrorCode::RequestTimedOut,
        };
        appended.fail(error);
    }
}
