//! Runs the requests that an [entry](super::entries) has forwarded to this broker as their leader.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::{Connection, RequestContext};
use ottla_broker::zones::Unpacked;
use ottla_security::Principal;
use ottla_wire::api::produce::{ProduceRequest, ProduceResponse};
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::{ErrorCode, Message};
use ottla_zones::messages::{Answer, Answers, Bundle, Client, ClientAnswers, Forwarded};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::{Reply, ReplyFuture, Started, dispatch};

const FORWARDED: [ApiKey; 4] =
    [ApiKey::Produce, ApiKey::ListOffsets, ApiKey::OffsetForLeaderEpoch, ApiKey::DeleteRecords];

/// For so long a bundle waits for the produce requests of a client. Followers need a download meanwhile.
const PATIENCE: Duration = Duration::from_millis(500);

/// The caller has checked that a broker has sent the bundle.
pub(super) async fn answer(broker: &Arc<Broker>, context: &RequestContext, bundle: Bundle) -> Answers {
    let bodies: Vec<_> =
        bundle.clients.iter().flat_map(|client| &client.requests).map(|request| &request.body).collect();
    let mut bodies = match broker.partitions.zones.unpack(&bodies).await {
        Ok(bodies) => bodies.into_iter(),
        Err(cause) => return Answers { store_failure: cause.into(), clients: Vec::new() },
    };
    let begin = |client: Client| {
        let (broker, context, bodies) =
            (Arc::clone(broker), context.clone(), bodies.by_ref().take(client.requests.len()).collect());
        let may_be_late = client.requests.iter().all(|request| request.api_key == ApiKey::Produce.number());
        (tokio::spawn(async move { serve(&broker, &context, &client, bodies).await }), may_be_late)
    };
    let tasks: Vec<_> = bundle.clients.into_iter().map(begin).collect();
    let (tickets, deadline, mut clients) =
        (&broker.partitions.zones.tickets, Instant::now() + PATIENCE, Vec::new());
    for (mut task, may_be_late) in tasks {
        let ended = if may_be_late { timeout_at(deadline, &mut task).await } else { Ok((&mut task).await) };
        clients.push(match ended {
            Ok(responses) => ClientAnswers { ticket: 0, responses: responses.unwrap_or_default() },
            Err(_) => {
                ClientAnswers { ticket: tickets.lock().add(broker.now().0, task), responses: Vec::new() }
            }
        });
    }
    for ticket in bundle.tickets {
        if tickets.lock().runs(ticket, JoinHandle::is_finished) {
            clients.push(ClientAnswers { ticket, responses: Vec::new() });
            continue;
        }
        let task = tickets.lock().take(ticket);
        clients.push(ClientAnswers {
            ticket: 0,
            responses: join_all(task).await.into_iter().flatten().flatten().collect(),
        });
    }
    Answers { clients, ..Answers::default() }
}

/// Starts the requests of a client in their order, as its own connection would.
async fn serve(
    broker: &Arc<Broker>,
    carrier: &RequestContext,
    client: &Client,
    bodies: Vec<Unpacked>,
) -> Vec<Answer> {
    let mut replies: Vec<ReplyFuture> = Vec::new();
    let mut refusals = Vec::new();
    for (request, body) in client.requests.iter().zip(bodies) {
        let started = match same_refusal(&refusals, request, &body.0) {
            Some(refusal) => Some(Started::Done(Reply::message(refusal))),
            None => start(broker, carrier, client, request, body)
                .inspect(|started| refusals.extend(refusal_in(started))),
        };
        replies.push(match started {
            Some(Started::Waiting(reply)) => reply,
            Some(Started::Alone(reply)) => Box::pin(std::future::ready(reply.await)),
            Some(Started::Done(reply)) => Box::pin(std::future::ready(reply)),
            None => Box::pin(std::future::ready(Reply::Nothing)),
        });
    }
    let encoded = |(reply, request): (Reply, &Forwarded)| {
        let mut body = BytesMut::new();
        let is_encoded =
            matches!(reply, Reply::Message(response) if response.encode(request.version, &mut body).is_ok());
        Answer { body: if is_encoded { body.freeze() } else { Bytes::new() } }
    };
    join_all(replies).await.into_iter().zip(&client.requests).map(encoded).collect()
}

/// The response to a produce request with one partition, if this broker does not lead that.
fn refusal_in(started: &Started) -> Option<ProduceResponse> {
    let Started::Done(Reply::Message(body)) = started else { return None };
    let body: &ResponseBody = body;
    let ResponseBody::Produce(response) = body else { return None };

    let [topic] = &response.responses[..] else { return None };
    let [partition] = &topic.partition_responses[..] else { return None };
    let is_refused =
        partition.error_code == ErrorCode::NotLeaderOrFollower.number() && partition.base_offset < 0;
    is_refused.then(|| response.clone())
}

/// This broker may become the leader between two requests of a bundle. The entry sends the refused batch again, and the later one must not
/// be appended before it.
fn same_refusal(refusals: &[ProduceResponse], request: &Forwarded, body: &[u8]) -> Option<ProduceResponse> {
    refusals.first()?;
    let decoded = ProduceRequest::decode(Bytes::copy_from_slice(body), request.version).ok()?;
    let [topic] = &decoded.topic_data[..] else { return None };
    let [partition] = &topic.partition_data[..] else { return None };

    let is_same = |refusal: &&ProduceResponse| {
        let refused = &refusal.responses[0];
        let is_same_topic = if topic.topic_id.is_zero() {
            refused.name == topic.name
        } else {
            refused.topic_id == topic.topic_id
        };
        is_same_topic && refused.partition_responses[0].index == partition.index
    };
    refusals.iter().find(is_same).cloned()
}

fn start(
    broker: &Arc<Broker>,
    carrier: &RequestContext,
    client: &Client,
    request: &Forwarded,
    (body, references): Unpacked,
) -> Option<Started> {
    let api_key = FORWARDED.into_iter().find(|key| key.number() == request.api_key)?;
    api_key.api()?.served_versions(broker.unstable_api_versions()).contains(request.version).then_some(())?;
    let address = client.address.parse().unwrap_or_else(|_| Ipv4Addr::UNSPECIFIED.into());
    let principal = client.principal.parse().unwrap_or_else(|_| Principal::anonymous());
    let context = RequestContext {
        api_key,
        api_version: request.version,
        correlation_id: 0,
        client_id: Some(client.id.detach()),
        connection: Arc::new(Connection::of_entry(&carrier.connection, address, principal, references)),
        account: None,
    };
    dispatch(broker, context, body).ok()
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::{Rig, TOPIC, batch};
    use ottla_wire::api::produce::{PartitionProduceData, TopicProduceData};
    use ottla_zones::Packed;

    use super::*;

    fn producer(acks: i16) -> Client {
        let partition_data = vec![PartitionProduceData { records: Some(batch(1)), ..Default::default() }];
        let topic_data = vec![TopicProduceData { name: TOPIC.into(), partition_data, ..Default::default() }];
        let body =
            ProduceRequest { acks, timeout_ms: 5000, topic_data, ..Default::default() }.to_bytes(9).unwrap();
        let request =
            Forwarded { api_key: ApiKey::Produce.number(), version: 9, body: Packed::new(&body, &[]) };
        Client { requests: vec![request], ..Client::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn leader_that_is_cut_off_does_not_wait_for_the_whole_timeout() {
        let rig = Rig::new();
        rig.create_replicated_topic();
        rig.broker.health.isolate();
        let client = producer(-1);
        let body = BytesMut::from(&client.requests[0].body.bytes[..]);
        let began = Instant::now();

        let context = rig.context(ApiKey::OffsetForLeaderEpoch, 4);
        let answer = serve(&rig.broker, &context, &client, vec![(body, Vec::new())]).await.remove(0);
        let response = ProduceResponse::decode(answer.body, 9).unwrap();
        assert_eq!(
            response.responses[0].partition_responses[0].error_code,
            ErrorCode::RequestTimedOut.number()
        );
        assert_eq!(began.elapsed(), Duration::from_secs(3));
    }

    #[test]
    fn refusal_holds_for_the_rest_of_a_bundle() {
        let rig = Rig::new();
        rig.lead_elsewhere();
        let client = producer(1);
        let request = &client.requests[0];
        let body = BytesMut::from(&request.body.bytes[..]);

        let context = rig.context(ApiKey::OffsetForLeaderEpoch, 4);
        let started = start(&rig.broker, &context, &client, request, (body.clone(), Vec::new())).unwrap();
        let mut refusal = refusal_in(&started).unwrap();
        assert_eq!(same_refusal(&[refusal.clone()], request, &body), Some(refusal.clone()));

        refusal.responses[0].partition_responses[0].index = 1;
        assert_eq!(same_refusal(&[refusal], request, &body), None);
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_waits_for_a_follower_holds_up_no_other() {
        let rig = Rig::new();
        rig.create_replicated_topic();
        let context = rig.context(ApiKey::OffsetForLeaderEpoch, 4);
        let ask = async |clients, tickets| {
            let answers = answer(&rig.broker, &context, Bundle { clients, tickets }).await;
            answers.clients.iter().map(|client| (client.ticket, client.responses.len())).collect::<Vec<_>>()
        };
        let answers = ask(vec![producer(-1), producer(1)], vec![]).await;
        let [(ticket @ 1.., 0), (0, 1)] = answers[..] else { panic!("{answers:?}") };
        assert_eq!(ask(vec![producer(1)], vec![ticket]).await, [(0, 1), (ticket, 0)]);
        // The clock is paused, so this only lets the request time out.
        tokio::time::sleep(Duration::from_secs(6)).await;
        assert_eq!(ask(vec![], vec![ticket, ticket]).await, [(0, 1), (0, 0)]);
    }
}
