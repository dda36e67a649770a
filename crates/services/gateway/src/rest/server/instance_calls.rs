//! The calls of a consumer instance.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header::CONTENT_LENGTH;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use fancy_regex::Regex;
use futures_util::{StreamExt as _, stream};
use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::ReaderKind;
use ottla_client::consumer::{ConsumerError, OffsetAndMetadata, Offsets};
use ottla_http::server::paced_body;
use ottla_record::{Offset, Timestamp};
use ottla_service::{AclOperation, Caller, QuotaKind, random_text};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::answer::{Incoming, done, json as answer_json};
use super::instances::{Instance, Name};
use super::peers::Forwarder;
use super::proxy::Proxy;
use super::reader::{Batch, Limits, Pattern, Reader, Recipient};
use crate::rest::{
    Accepted, InstanceCall, InstanceSettings, RestError, Seek, Subscription, read_offsets, read_partitions,
    read_seek, read_subscription,
};
use crate::webhook::form_fields;

/// The most bytes of records in an answer, as in Confluent's proxy.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// An answer that another node forwards ends after so many bytes. The other one holds it in memory until it is complete.
const FORWARDED_TEXT_MAX: usize = 16 << 20;

/// The longest wait for records.
const TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// How often the topics of a pattern are looked up.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

/// How long a deleted instance may take to leave its group.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates an instance, which joins its group with its first subscription.
pub(super) async fn create(
    incoming: &Incoming<'_>,
    caller: Caller,
    group: String,
    body: &Value,
) -> Result<Value, RestError> {
    let proxy = incoming.proxy;
    proxy.check_group(&caller, &group)?;
    let settings = InstanceSettings::read(body)?;
    let instance = settings.name.clone().unwrap_or_else(|| format!("rest-consumer-{}", random_text::<16>()));
    let consumer = proxy.clients.consumer(
        ReaderKind::Client,
        &instance,
        &[
            ("group.id", &group),
            ("auto.offset.reset", &settings.offset_reset),
            // The proxy commits once the caller has come back for more.
            ("enable.auto.commit", "false"),
            ("session.timeout.ms", "10000"),
        ],
    );
    let reader = Reader::new(consumer.map_err(|error| RestError::from(&error))?);
    let name = Name { group, instance };
    if settings.name.is_some() {
        let forwarder = Forwarder::new(incoming, &caller);
        if proxy.peers.find(&proxy.clients.admin, &name, &forwarder).await.is_some() {
            return Err(Instance::taken(&name));
        }
    }
    let answer = json!({
        "instance_id": name.instance,
        "base_uri": format!("{}{}", called_url(&incoming.head.headers, proxy.context.scheme()), name.path()),
    });
    proxy.instances.insert(Instance::new(name, caller, settings, reader), &proxy.context.cluster)?;
    Ok(answer)
}

/// The URL by which the caller reaches the proxy. A server in front of it may name host and protocol that its clients see.
fn called_url(headers: &HeaderMap, own_protocol: &str) -> String {
    let text = |name: &str| {
        let value = headers.get(name)?.to_str().ok()?;
        value.split(',').next().map(str::trim).filter(|value| !value.is_empty())
    };
    let host = text("x-forwarded-host").or_else(|| text("host")).unwrap_or_default();
    let protocol = text("x-forwarded-proto").filter(|protocol| ["http", "https"].contains(protocol));
    format!("{}://{host}", protocol.unwrap_or(own_protocol))
}

pub(super) async fn answer(
    incoming: &Incoming<'_>,
    caller: &Caller,
    instance: Arc<Instance>,
    call: InstanceCall,
    body: &Value,
    accepted: &Accepted,
) -> Result<Response, RestError> {
    let proxy = incoming.proxy;
    match call {
        InstanceCall::Find => return Ok(done()),
        InstanceCall::Records => {
            let mut limits = limits(incoming.head.uri.query().unwrap_or_default(), &instance.settings)?;
            if incoming.is_forwarded() {
                limits.text_max = FORWARDED_TEXT_MAX;
            }
            return records(proxy, caller, instance, limits, accepted).await;
        }
        _ => {}
    }
    let mut locked = instance.reader.lock().await;
    let reader = locked.as_mut().ok_or_else(Instance::missing)?;
    match call {
        InstanceCall::Delete => {
            if instance.settings.auto_commit
                && !reader.consumer.assignment().is_empty()
                && check_assignment(proxy, caller, reader).is_ok()
            {
                // The offsets are committed or not; the instance goes in any case.
                let _ = tokio::time::timeout(CLOSE_TIMEOUT, reader.consumer.commit_sync()).await;
            }
            drop(locked);
            proxy.instances.remove(&instance);
            instance.close(CLOSE_TIMEOUT).await;
        }
        InstanceCall::Subscribe => subscribe(proxy, caller, reader, read_subscription(body)?).await?,
        InstanceCall::Unsubscribe => {
            reader.pattern = None;
            reader.consumer.unsubscribe().await?;
        }
        InstanceCall::Assign => {
            let partitions = read_partitions(body)?;
            check_topics(proxy, caller, AclOperation::Read, &partitions)?;
            if reader.pattern.is_some() {
                return Err(ConsumerError::MixedSubscription.into());
            }
            reader.consumer.assign(partitions).await?;
        }
        InstanceCall::Seek => seek(proxy, caller, reader, read_seek(body)?).await?,
        InstanceCall::SeekToBeginning => reader.consumer.seek_to_beginning(&read_partitions(body)?)?,
        InstanceCall::SeekToEnd => reader.consumer.seek_to_end(&read_partitions(body)?)?,
        InstanceCall::Commit => commit(proxy, caller, reader, body).await?,
        InstanceCall::Subscription => {
            let topics: Vec<&str> =
                reader.consumer.subscription().iter().map(|topic| topic.as_str()).collect();
            return Ok(answer_json(accepted, json!({"topics": topics}).to_string()));
        }
        InstanceCall::Assignment => {
            let partitions: Vec<Value> = reader.consumer.assignment().iter().map(to_json).collect();
            return Ok(answer_json(accepted, json!({"partitions": partitions}).to_string()));
        }
        InstanceCall::Committed => {
            let partitions = read_partitions(body)?;
            check_topics(proxy, caller, AclOperation::Describe, &partitions)?;
            let offsets = committed(proxy, &instance.name.group, &partitions).await?;
            return Ok(answer_json(accepted, json!({"offsets": offsets}).to_string()));
        }
        InstanceCall::Find | InstanceCall::Records => unreachable!("they are answered above"),
    }
    Ok(done())
}

fn to_json(partition: &TopicPartition) -> Value {
    json!({"topic": partition.topic.as_str(), "partition": partition.partition})
}

async fn committed(
    proxy: &Proxy,
    group: &str,
    partitions: &[TopicPartition],
) -> Result<Vec<Value>, RestError> {
    let committed = proxy.clients.admin.list_group_offsets(&group.into(), Some(partitions), false).await;
    let mut offsets = Vec::new();
    for (partition, offset) in committed.map_err(|error| RestError::from(&error))? {
        if let Some(offset) = offset.map_err(|error| RestError::from(&error))? {
            offsets.push(committed_json((&partition, &offset)));
        }
    }
    Ok(offsets)
}

fn committed_json((partition, committed): (&TopicPartition, &OffsetAndMetadata)) -> Value {
    json!({
        "topic": partition.topic.as_str(),
        "partition": partition.partition,
        "offset": committed.offset.0,
        "metadata": committed.metadata.as_str(),
    })
}

fn check_topics(
    proxy: &Proxy,
    caller: &Caller,
    operation: AclOperation,
    partitions: &[TopicPartition],
) -> Result<(), RestError> {
    partitions.iter().try_for_each(|partition| proxy.check(caller, operation, &partition.topic))
}

/// Checks that the caller may still read the partitions of its instance, which a commit needs, too.
fn check_assignment(proxy: &Proxy, caller: &Caller, reader: &Reader) -> Result<(), RestError> {
    let assigned: Vec<_> = reader.consumer.assignment().into_iter().collect();
    check_topics(proxy, caller, AclOperation::Read, &assigned)
}

async fn subscribe(
    proxy: &Proxy,
    caller: &Caller,
    reader: &mut Reader,
    subscription: Subscription,
) -> Result<(), RestError> {
    match subscription {
        Subscription::Topics(topics) => {
            topics.iter().try_for_each(|topic| proxy.check(caller, AclOperation::Read, topic))?;
            reader.consumer.subscribe(topics).await?;
            reader.pattern = None;
        }
        Subscription::Pattern(pattern) => {
            let regex = Regex::new(&format!("^(?:{pattern})$"))
                .map_err(|error| RestError::new(422, format!("Invalid topic_pattern {pattern}: {error}")))?;
            let topics = matching_topics(proxy, caller, &regex).await?;
            if reader.consumer.subscription().is_empty() && !reader.consumer.assignment().is_empty() {
                return Err(ConsumerError::MixedSubscription.into());
            }
            reader.consumer.subscribe(topics).await?;
            reader.pattern = Some(Pattern { regex, looked_up: Instant::now() });
        }
    }
    Ok(())
}

/// The topics of a pattern that the caller may read.
async fn matching_topics(proxy: &Proxy, caller: &Caller, regex: &Regex) -> Result<Vec<String>, RestError> {
    let topics = proxy.clients.admin.list_topics().await.map_err(|error| RestError::from(&error))?;
    let is_wanted = |topic: &str| {
        regex.is_match(topic).unwrap_or(false)
            && [AclOperation::Read, AclOperation::Describe]
                .into_iter()
                .all(|operation| proxy.allows(caller, operation, topic))
    };
    let topics = topics.into_iter().filter(|topic| !topic.is_internal && is_wanted(&topic.name));
    Ok(topics.map(|topic| topic.name.as_str().to_owned()).collect())
}

/// Moves partitions. One without a record at or after its time goes on at its end.
async fn seek(proxy: &Proxy, caller: &Caller, reader: &mut Reader, seek: Seek) -> Result<(), RestError> {
    let Seek { offsets, times } = seek;
    let timed: Vec<TopicPartition> = times.keys().cloned().collect();
    check_topics(proxy, caller, AclOperation::Read, &timed)?;
    // The end comes first, so that a record which arrives between the two lookups is not skipped.
    let ends =
        proxy.clients.offsets(&timed, OffsetSpec::Latest).await.map_err(|error| RestError::from(&error))?;
    let wanted =
        times.into_iter().map(|(partition, time)| (partition, OffsetSpec::AtTimestamp(Timestamp(time))));
    let mut targets: Vec<_> = offsets.into_iter().map(|(partition, to)| (partition, to.offset)).collect();
    for (partition, found) in
        proxy.clients.admin.list_offsets(wanted.collect(), IsolationLevel::default()).await
    {
        let found =
            Some(found.map_err(|error| RestError::from(&error))?.offset).filter(|offset| offset.is_some());
        let offset = found.or_else(|| ends.get(&partition).copied().map(Offset));
        targets.extend(offset.map(|offset| (partition, offset)));
    }
    for (partition, offset) in targets {
        reader.consumer.seek(&partition, offset)?;
    }
    Ok(())
}

/// Commits the named offsets, or all that were read. Confluent's callers name the last record that they have processed.
async fn commit(proxy: &Proxy, caller: &Caller, reader: &mut Reader, body: &Value) -> Result<(), RestError> {
    if body["offsets"].is_null() {
        check_assignment(proxy, caller, reader)?;
        return Ok(reader.consumer.commit_sync().await?);
    }
    let offsets = read_offsets(body)?;
    let mut next = Offsets::new();
    for (partition, last) in offsets {
        proxy.check(caller, AclOperation::Read, &partition.topic)?;
        next.insert(partition, OffsetAndMetadata { offset: Offset(last.offset.0 + 1), ..last });
    }
    Ok(reader.consumer.commit_offsets(next).await?)
}

fn limits(query: &str, settings: &InstanceSettings) -> Result<Limits, RestError> {
    let mut limits = Limits {
        bytes_min: settings.fetch_min_bytes,
        bytes_max: RECORD_BYTES_MAX,
        text_max: usize::MAX,
        timeout: settings.request_timeout.min(TIMEOUT_MAX),
    };
    for (name, value) in form_fields(query.as_bytes()) {
        let number = || {
            let problem = || RestError::new(400, format!("{name}={value} is invalid: it must be a number"));
            value.parse::<u32>().map_err(|_| problem())
        };
        match name.as_str() {
            "timeout" => limits.timeout = Duration::from_millis(number()?.into()).min(TIMEOUT_MAX),
            "max_bytes" => limits.bytes_max = RECORD_BYTES_MAX.min(number()? as usize),
            _ => {}
        }
    }
    Ok(limits)
}

async fn records(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    instance: Arc<Instance>,
    limits: Limits,
    accepted: &Accepted,
) -> Result<Response, RestError> {
    let format = instance.settings.format;
    if let Some(other) = accepted.format.filter(|other| *other != format) {
        let (format, other) = (format.name(), other.name());
        let problem =
            format!("The consumer instance uses the format {format}, but the request accepts {other}");
        return Err(RestError::new(RestError::FORMAT, problem));
    }
    let (sender, answer) = oneshot::channel();
    // The task outlives a caller that hangs up, so that it can take the records back.
    tokio::spawn(hand_out(Arc::clone(proxy), caller.clone(), instance, limits, sender));
    let (text, written) = answer.await.map_err(|_| Instance::missing())??;
    let length = HeaderValue::from(text.len());
    let mut response = answer_json(accepted, watched_body(text, written));
    response.headers_mut().insert(CONTENT_LENGTH, length);
    Ok(response)
}

/// The records of an answer, with the signal that the connection has taken them.
type Answer = Result<(Bytes, oneshot::Sender<()>), RestError>;

/// Reads the records of an answer. Unless the connection takes all of it, they are read again.
async fn hand_out(
    proxy: Arc<Proxy>,
    caller: Caller,
    instance: Arc<Instance>,
    limits: Limits,
    mut sender: oneshot::Sender<Answer>,
) {
    let caller = &caller;
    let mut locked = instance.reader.lock().await;
    let Some(reader) = locked.as_mut() else {
        let _ = sender.send(Err(Instance::missing()));
        return;
    };
    let mut batch = Batch::new(&proxy.memory);
    let read = async {
        prepare(&proxy, caller, reader, instance.settings.auto_commit).await?;
        // The user's other instances may have used up its quota.
        reader.pause_for(proxy.pause(caller, QuotaKind::Fetch, 0));
        let (cluster, codec) = (&proxy.context.cluster, proxy.codecs.of(caller));
        let recipient = Recipient { cluster, caller, codec, format: instance.settings.format };
        reader.read(&recipient, &limits, &mut batch).await
    };
    let result = tokio::select! {
        result = read => Some(result),
        () = sender.closed() => None,
    };
    if !batch.is_empty() {
        // The caller may stall, and must not be granted memory for its next record meanwhile.
        reader.consumer.stop_waiting();
    }

    let (written, is_written) = oneshot::channel();
    let answer = result.map(|result| result.map(|()| (Bytes::from_owner(batch.take_text()), written)));
    let is_delivered = answer.is_some_and(|answer| sender.send(answer).is_ok()) && is_written.await.is_ok();
    if !is_delivered {
        reader.take_back(&mut batch);
    }
    instance.touch();
}

/// A body that signals when the connection takes its last byte, which it does once it has written the others.
fn watched_body(mut text: Bytes, written: oneshot::Sender<()>) -> Body {
    // A copy, so that the memory of the answer is free while its last byte waits.
    let last = Bytes::copy_from_slice(&text.split_off(text.len().saturating_sub(1)));
    let last = stream::once(async move {
        // The receiver is gone only if the node stops.
        let _ = written.send(());
        last
    });
    paced_body(stream::iter([text]).chain(last))
}

/// Checks the caller's rights, commits what the last request returned, and looks for new topics of a pattern.
async fn prepare(
    proxy: &Proxy,
    caller: &Caller,
    reader: &mut Reader,
    auto_commit: bool,
) -> Result<(), RestError> {
    check_assignment(proxy, caller, reader)?;
    if auto_commit && !reader.consumer.assignment().is_empty() {
        reader.consumer.commit_async(None)?;
    }
    if let Some(pattern) = reader.pattern.as_mut().filter(|pattern| {
        pattern.looked_up.elapsed() >= LOOKUP_INTERVAL || reader.consumer.subscription().is_empty()
    }) {
        let topics = matching_topics(proxy, caller, &pattern.regex).await?;
        pattern.looked_up = Instant::now();
        let is_changed = !reader.consumer.subscription().iter().map(|topic| topic.as_str()).eq(topics.iter());
        if is_changed {
            reader.consumer.subscribe(topics).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    #[test]
    fn limits_are_those_of_request_or_instance() {
        let settings = InstanceSettings::default();
        let seconds =
            |query: &str| limits(query, &settings).map(|limits| (limits.timeout.as_secs(), limits.bytes_max));
        assert_eq!(seconds(""), Ok((1, 64 << 20)));
        assert_eq!(seconds("timeout=5000&max_bytes=10"), Ok((5, 10)));
        assert_eq!(seconds("timeout=999999&max_bytes=4000000000"), Ok((60, 64 << 20)));
        assert_eq!(seconds("timeout=-1").map_err(|error| error.status()), Err(400));
    }

    #[test]
    fn url_is_that_of_the_caller() {
        let url = |headers: &[(&'static str, &'static str)]| {
            let header = |(name, value): &(&'static str, &'static str)| {
                (HeaderName::from_static(name), HeaderValue::from_static(value))
            };
            called_url(&headers.iter().map(header).collect(), "http")
        };
        let host = ("host", "10.0.0.7:8082");
        assert_eq!(url(&[host]), "http://10.0.0.7:8082");
        assert_eq!(
            url(&[host, ("x-forwarded-proto", "https"), ("x-forwarded-host", "rest.example, b")]),
            "https://rest.example"
        );
        assert_eq!(url(&[host, ("x-forwarded-proto", "javascript")]), "http://10.0.0.7:8082");
    }

    #[test]
    fn answer_in_the_buffer_of_the_connection_is_not_written() {
        use futures_util::FutureExt;

        let (written, mut is_written) = oneshot::channel();
        let mut body = watched_body(vec![b' '; 300_000].into(), written).into_data_stream();
        let buffered = body.next().now_or_never();
        assert!(body.next().now_or_never().is_none() && is_written.try_recv().is_err());

        drop(buffered);
        assert!(body.next().now_or_never().is_some() && is_written.try_recv().is_ok());
    }

    #[tokio::test]
    async fn answer_counts_as_written_with_its_last_byte() {
        for (parts, expected) in [(0, false), (1, false), (2, true)] {
            let (written, is_written) = oneshot::channel();
            let body = watched_body(Bytes::from_static(b"[1]"), written).into_data_stream();
            let taken: Vec<Bytes> = body.take(parts).map(Result::unwrap).collect().await;
            assert_eq!((taken.concat() == b"[1]", is_written.await.is_ok()), (expected, expected));
        }
    }
}
