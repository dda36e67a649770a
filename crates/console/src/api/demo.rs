//! Starts, stops and removes the demo, with the rights of the user who asks. The page's buttons and `ottla demo` both call these routes.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{CreateTopicsOptions, IsolationLevel, NewTopic, OffsetSpec, TopicSelector};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_io::now_ms;
use ottla_record::Timestamp;
use ottla_service::random_text;
use serde_json::json;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::board_topic::{self, need_owner};
use super::reader::{Offsets, offsets, replay};
use super::sql::Server;
use super::{Answer, Context, questions, reply};
use crate::core::board::{Board, DEMO_KEY, TOPIC, key_of};
use crate::core::demo::shop::{Event, STEP_MS, Shop};
use crate::core::demo::{self, Installation, PAGE_VIEWS, SOURCES, STOCK};
use crate::server::error::ApiError;

const STEP: Duration = Duration::from_millis(STEP_MS.unsigned_abs());

/// A shop without a record for so long does not run: its node has stopped.
const SILENCE_MAX_MS: i64 = 5 * STEP_MS;

#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    Start,
    Stop,
    Remove,
}

/// `{"state": "running", "board": "demo"}`; the other states are `stopped` and `absent`.
pub(super) async fn show(context: &Context) -> Answer {
    let state = match board_topic::read(context).await?.demo {
        None => "absent",
        Some(demo) if is_running(context, &demo).await => "running",
        Some(_) => "stopped",
    };
    Ok(reply(&json!({"state": state, "board": demo::BOARD})))
}

/// Answers as [`show`] does, once the action is done.
pub(super) async fn change(context: &Context, action: Action) -> Answer {
    let own = context.clone();
    // In a task, so that a browser that leaves cannot stop it between the creation of topics and the note that they are the demo's.
    let task = tokio::spawn(async move {
        let mut writer = own.services.demo.lock().await;
        let demo = board_topic::read(&own).await?.demo;
        if let Some(demo) = &demo {
            need_owner(&own, demo.owner.as_deref(), "the demo").await?;
        }
        match (action, demo) {
            (Action::Start, demo) => Box::pin(start(&own, demo, &mut writer)).await,
            (Action::Stop, Some(mut demo)) => Box::pin(stop(&own, &mut demo, &mut writer)).await,
            (Action::Remove, Some(demo)) => Box::pin(remove(&own, demo, &mut writer)).await,
            (Action::Stop | Action::Remove, None) => Ok(()),
        }
    });
    let done = task.await.map_err(|error| ApiError::new(500, format!("the demo has failed: {error}")))?;
    context.access.forget_view().await;
    done?;
    show(context).await
}

/// Creates what is missing, so it also completes a start that has failed, and goes on after a stop.
async fn start(
    context: &Context,
    demo: Option<Installation>,
    writer: &mut Option<JoinHandle<()>>,
) -> Result<(), ApiError> {
    if context.access.ports.sql.is_none() || context.services.questions.is_none() {
        return Err(ApiError::not_found(
            "SQL is disabled on this node; the demo needs both ottla.sql.listener and ottla.query.listener",
        ));
    }
    let mut demo =
        demo.unwrap_or_else(|| Installation { owner: context.user.clone(), ..Installation::default() });
    let server = Server::of(context).await?;
    let existing = topic_ids(&context.access.admin).await?;
    check_names(&demo, &existing, &server).await?;
    stop(context, &mut demo, writer).await?;
    create_topics(context, &mut demo, &existing).await?;

    let mut shop = Shop::new(last_record_ms(context).await, now_ms().unsigned_abs());
    Box::pin(replay(&context.access, STOCK, &mut |_, value| shop.replay(value.unwrap_or_default()))).await?;
    let producer = context.access.producer()?;
    produce(&producer, shop.advance(now_ms())).await?;

    let (views, streams): (Vec<_>, Vec<_>) = SOURCES.into_iter().partition(demo::Source::is_view);
    server.statements(&streams.iter().map(demo::Source::create_statement).collect::<String>()).await?;
    for view in views {
        questions::ask(context, &view.create_statement(), 0)?.await?;
    }
    add_board(context, &demo).await?;

    // The statements may have taken seconds.
    produce(&producer, shop.advance(now_ms())).await?;
    demo.run = Some(random_text::<8>());
    board_topic::write(context, DEMO_KEY, Some(demo.to_json())).await?;
    *writer = Some(tokio::spawn(run(context.clone(), demo, shop, producer)));
    Ok(())
}

/// Refuses to start if a user has taken one of the demo's names.
async fn check_names(
    demo: &Installation,
    existing: &BTreeMap<String, String>,
    server: &Server,
) -> Result<(), ApiError> {
    let sources = server.sources().await?;
    for name in SOURCES.map(|source| source.name) {
        let source = sources.iter().find(|source| source.name == name.to_uppercase());
        let kind = match source {
            _ if existing.contains_key(name) && !demo.owns_topic(name, existing) => "topic",
            Some(source) if !demo.owns_source(&source.name, &source.topic, existing) => "stream or table",
            _ => continue,
        };
        let problem = format!(
            "the {kind} {name} exists and does not belong to the demo; remove it, or run the demo on another cluster"
        );
        return Err(ApiError::new(409, problem));
    }
    Ok(())
}

async fn create_topics(
    context: &Context,
    demo: &mut Installation,
    existing: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let missing = SOURCES.iter().filter(|source| !existing.contains_key(source.name)).map(|source| {
        let mut topic = NewTopic::new(source.name, Some(1), None);
        // The cluster's default may replace the times of the history.
        let configs = [source.config, ("message.timestamp.type", "CreateTime")];
        topic.configs = configs.map(|(key, value)| (key.into(), value.into())).into();
        topic
    });
    let missing: Vec<NewTopic> = missing.collect();
    if missing.is_empty() {
        return Ok(());
    }
    let mut failure = None;
    for (name, created) in
        context.access.admin.create_topics(&missing, CreateTopicsOptions::default()).await?
    {
        match created {
            Ok(topic) => {
                drop(demo.topics.insert(name.as_str().to_owned(), topic.id.unwrap_or_default().to_string()))
            }
            Err(error) => failure = Some(error),
        }
    }
    if !demo.topics.is_empty() {
        board_topic::write(context, DEMO_KEY, Some(demo.to_json())).await?;
    }
    failure.map_or(Ok(()), |error| Err(error.into()))
}

/// A board that has some of the demo's tiles stays as the user has arranged it.
async fn add_board(context: &Context, demo: &Installation) -> Result<(), ApiError> {
    let _turn = context.services.board_changes.lock().await;
    let known = board_topic::read(context).await?.boards.remove(demo::BOARD).and_then(Result::ok);
    let new = || Board { title: demo::BOARD_TITLE.to_owned(), owner: demo.owner.clone(), tiles: Vec::new() };
    let mut board = known.unwrap_or_else(new);
    if board.tiles.iter().any(demo::is_own) {
        return Ok(());
    }
    for tile in demo::tiles() {
        // A tile that the user has changed outlasts a removal, with its id.
        if board.tiles.iter().all(|kept| kept.id != tile.id) {
            board.add(tile).map_err(ApiError::bad_request)?;
        }
    }
    board_topic::write(context, &key_of(demo::BOARD), Some(board.to_json())).await
}

/// Returns when no node writes records any more.
async fn stop(
    context: &Context,
    demo: &mut Installation,
    writer: &mut Option<JoinHandle<()>>,
) -> Result<(), ApiError> {
    let runs_here = writer.as_ref().is_some_and(|task| !task.is_finished());
    let runs_elsewhere = !runs_here && is_running(context, demo).await;
    if demo.run.take().is_some() {
        board_topic::write(context, DEMO_KEY, Some(demo.to_json())).await?;
    }
    if let Some(task) = writer.take() {
        // It reads the record above before its next step.
        let _ = task.await;
    }
    if runs_elsewhere {
        sleep(2 * STEP).await;
    }
    Ok(())
}

async fn remove(
    context: &Context,
    mut demo: Installation,
    writer: &mut Option<JoinHandle<()>>,
) -> Result<(), ApiError> {
    let (admin, server) = (&context.access.admin, Server::of(context).await?);
    let (existing, sources) = (topic_ids(admin).await?, server.sources().await?);
    let mut own_sources: Vec<_> = demo::streams_and_tables().collect();
    own_sources.retain(|(own, _)| {
        sources.iter().any(|source| source.topic == *own && demo.owns_source(&source.name, own, &existing))
    });
    let own_views = Box::pin(own_views(context, &demo, &existing)).await?;
    check_unused(&own_sources, &server).await?;
    let foreign = sources.iter().find(|source| {
        demo.owns_topic(&source.topic, &existing) && !demo.owns_source(&source.name, &source.topic, &existing)
    });
    if let Some(source) = foreign {
        let problem = format!(
            "the stream or table {} uses the topic {}, so nothing was removed; drop it first",
            source.name, source.topic
        );
        return Err(ApiError::new(409, problem));
    }
    stop(context, &mut demo, writer).await?;
    if !own_views.is_empty() {
        questions::ask(context, &format!("drop materialized view {}", own_views.join(", ")), 0)?.await?;
    }
    for (name, kind) in own_sources {
        server.statements(&format!("DROP {kind} IF EXISTS {name};")).await?;
    }
    let own =
        demo.topics.iter().filter(|(name, _)| demo.owns_topic(name, &existing) && !own_views.contains(name));
    let own: Vec<TopicSelector> = own.filter_map(|(_, id)| id.parse().ok().map(TopicSelector::Id)).collect();
    if !own.is_empty() {
        admin.delete_topics(&own).await?.into_values().collect::<Result<(), _>>()?;
    }
    let _turn = context.services.board_changes.lock().await;
    if let Some(Ok(mut board)) = board_topic::read(context).await?.boards.remove(demo::BOARD) {
        board.tiles.retain(|tile| !demo::is_own(tile));
        let rest = (!board.tiles.is_empty()).then(|| board.to_json());
        board_topic::write(context, &key_of(demo::BOARD), rest).await?;
    }
    board_topic::write(context, DEMO_KEY, None).await
}

/// Refuses if a user's view reads one of the demo's topics.
async fn own_views(
    context: &Context,
    demo: &Installation,
    existing: &BTreeMap<String, String>,
) -> Result<Vec<String>, ApiError> {
    let mut own = Vec::new();
    if context.services.questions.is_none()
        && !SOURCES.iter().any(|source| source.is_view() && demo.topics.contains_key(source.name))
    {
        return Ok(own);
    }
    for row in questions::ask(context, "select name, sources from pg_stat_views", usize::MAX)?.await?.rows {
        let [Some(name), Some(sources)] = &row[..] else { continue };
        if demo.owns_source(name, name, existing) {
            own.push(name.clone());
        } else if let Some(topic) = sources.split(", ").find(|topic| demo.owns_topic(topic, existing)) {
            return Err(ApiError::new(
                409,
                format!("the view {name} reads {topic}, so nothing was removed; drop it first"),
            ));
        }
    }
    Ok(own)
}

/// Refuses a removal that would fail half-way, since a user's query reads or writes one of these.
async fn check_unused(sources: &[(&str, &str)], server: &Server) -> Result<(), ApiError> {
    for (name, _) in sources {
        let answers = server.statements(&format!("DESCRIBE {name};")).await?;
        if let Some(query) =
            answers.iter().find_map(|answer| demo::foreign_query(&answer["sourceDescription"]))
        {
            let problem = format!(
                "the query {query} uses {name}, so nothing was removed; end it first: ottla sql -e 'TERMINATE {query};'"
            );
            return Err(ApiError::new(409, problem));
        }
    }
    Ok(())
}

/// Writes the records of each second, until the demo is stopped or started anew on any node, or one of its topics is gone.
async fn run(context: Context, demo: Installation, mut shop: Shop, producer: Producer) {
    let mut checked_ends = Offsets::new();
    loop {
        sleep(STEP).await;
        let step = async {
            if !is_wanted(&context, &demo, &mut checked_ends).await? {
                return Ok(false);
            }
            produce(&producer, shop.advance(now_ms())).await.map(|()| true)
        };
        match Box::pin(step).await {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) => {
                tracing::warn!(%error, "the demo has stopped; ottla demo starts it again");
                break;
            }
        }
    }
    producer.close(STEP).await;
}

/// Reads the topic of boards only if it has grown beyond `checked_ends`.
async fn is_wanted(
    context: &Context,
    demo: &Installation,
    checked_ends: &mut Offsets,
) -> Result<bool, ApiError> {
    let admin = &board_topic::access(context).admin;
    let ends = offsets(admin, &[TopicPartition::new(TOPIC, 0)], OffsetSpec::Latest).await?;
    if ends != *checked_ends && board_topic::read(context).await?.demo.as_ref() != Some(demo) {
        return Ok(false);
    }
    *checked_ends = ends;
    // A producer would create a deleted topic again.
    let existing = topic_ids(admin).await?;
    Ok(demo.topics.keys().all(|name| demo.owns_topic(name, &existing)))
}

async fn produce(producer: &Producer, events: Vec<Event>) -> Result<(), ApiError> {
    let mut deliveries = Vec::with_capacity(events.len());
    for Event { topic, time_ms, key, value } in events {
        let value = value.to_string();
        let record = ProducerRecord {
            topic,
            timestamp: Some(Timestamp(time_ms)),
            key: Some(key.as_bytes()),
            value: Some(value.as_bytes()),
            ..ProducerRecord::default()
        };
        deliveries.push(producer.send(&record).await?);
    }
    for delivery in deliveries {
        delivery.done().await?;
    }
    Ok(())
}

async fn is_running(context: &Context, demo: &Installation) -> bool {
    demo.run.is_some() && last_record_ms(context).await.is_some_and(|time| now_ms() - time < SILENCE_MAX_MS)
}

/// The time of the shop's last step, each of which has a page view.
async fn last_record_ms(context: &Context) -> Option<i64> {
    let admin = &board_topic::access(context).admin;
    // Otherwise the client would wait for a deleted topic.
    topic_ids(admin).await.ok()?.get(PAGE_VIEWS)?;
    let wanted = [(TopicPartition::new(PAGE_VIEWS, 0), OffsetSpec::MaxTimestamp)];
    let found = admin.list_offsets(wanted.into(), IsolationLevel::ReadUncommitted).await;
    Some(found.into_values().next()?.ok()?.timestamp.0).filter(|time| *time >= 0)
}

async fn topic_ids(admin: &Admin) -> Result<BTreeMap<String, String>, ApiError> {
    let topics = admin.list_topics().await?;
    Ok(topics.iter().map(|topic| (topic.name.as_str().to_owned(), topic.id.to_string())).collect())
}
