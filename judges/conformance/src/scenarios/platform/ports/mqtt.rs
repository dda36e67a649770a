//! Publishing needs WRITE on the Kafka topic of a message, and subscribing READ.

use anyhow::ensure;

use crate::scenarios::platform::eventually;
use crate::scenarios::platform::fixture::{STREAMS, Topic, note};
use crate::scenarios::platform::mqtt::{FAILURE, Mqtt, NOT_AUTHORIZED};
use crate::scenarios::platform::trial::Trial;
use crate::scenarios::platform::visit::{Visit, Write};

pub(super) fn visit(trial: &Trial<'_>, node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    let mut mqtt = eventually(|| {
        let (mqtt, code) = Mqtt::connect(trial.cluster, node, Some(&trial.login))?;
        ensure!(code == 0, "the login is refused with {code:#x}");
        Ok(mqtt)
    })?;
    // This filter covers topics that the user may read, and others.
    mqtt.subscribe("#")?;
    let mut awaited = Vec::new();
    for topic @ Topic { name, alias } in STREAMS {
        let rights = trial.rights.on(name);
        let is_subscribed = is_allowed(mqtt.subscribe(&format!("{alias}/#"))?)?;
        visit.judge("subscribe", rights.read, is_subscribed, alias);
        let live = format!("{} {}", topic.record_marker(), trial.unique("live"));
        trial.cluster.admin.produce(name, &format!("{alias}/live"), &note(&live))?;
        awaited.extend(is_subscribed.then_some(live));

        let text = trial.unique(&format!("mqtt_{alias}"));
        let is_acknowledged = is_allowed(mqtt.publish(&format!("{alias}/user"), &note(&text))?)?;
        visit.judge("publish", rights.write, is_acknowledged, alias);
        visit.writes.push(Write { topic: name, text, is_acknowledged });
    }
    awaited.iter().try_for_each(|live| mqtt.wait_for(live))?;
    mqtt.ping()?;
    visit.scan("the connection", &mqtt.received);
    Ok(())
}

fn is_allowed(code: u8) -> anyhow::Result<bool> {
    ensure!(code < FAILURE || code == NOT_AUTHORIZED, "the reason code is {code:#x}");
    Ok(code < FAILURE)
}
