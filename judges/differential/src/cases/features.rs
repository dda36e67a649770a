//! Raising and lowering feature levels.

use ottla_rival::Release;
use ottla_wire::api::ApiKey::UpdateFeatures;
use serde_json::{Value, json};

use super::{Script, script};
use crate::play::Play;

pub(super) const SCRIPTS: &[Script] = &[script("levels of features", UpdateFeatures, levels)];

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

/// A feature, its new level and the type of change. Version 0 only has a flag for downgrades.
fn update((feature, level, upgrade_type): &(&str, i16, i8)) -> Value {
    json!({
        "feature": feature, "maxVersionLevel": level, "upgradeType": upgrade_type,
        "allowDowngrade": *upgrade_type != UPGRADE,
    })
}

fn levels(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    let (metadata_version, share_version) = match play.release() {
        Release::V4_3 => (30, 1),
        Release::V4_4 => (33, 2),
    };
    let mut ask = |updates: &[(&str, i16, i8)], validate_only: bool| {
        let updates: Vec<Value> = updates.iter().map(update).collect();
        let body = json!({ "timeoutMs": 30000, "featureUpdates": updates, "validateOnly": validate_only });
        play.ask(UpdateFeatures, body).map(drop)
    };
    for refused in [
        ("share.version", 3, UPGRADE),
        ("share.version", -1, SAFE_DOWNGRADE),
        ("share.version", 0, UPGRADE),
        ("share.version", 1, 0),
        ("share.version", 1, 9),
        ("", 1, UPGRADE),
        ("nonsense", 1, UPGRADE),
        ("nonsense", 0, SAFE_DOWNGRADE),
        ("kraft.version", 0, SAFE_DOWNGRADE),
        ("kraft.version", 2, UPGRADE),
        ("metadata.version", 6, UNSAFE_DOWNGRADE),
        ("metadata.version", 29, UPGRADE),
        ("metadata.version", 29, SAFE_DOWNGRADE),
        ("metadata.version", 29, UNSAFE_DOWNGRADE),
        ("metadata.version", 34, UPGRADE),
    ] {
        ask(&[refused], false)?;
    }
    let lowered = [("share.version", 0, SAFE_DOWNGRADE), ("streams.version", 0, UNSAFE_DOWNGRADE)];
    let raised = [("share.version", share_version, UPGRADE), ("streams.version", 1, UPGRADE)];
    ask(&[], false)?;
    ask(&[raised[0], raised[0]], true)?;
    ask(&lowered, true)?;
    ask(&lowered, false)?;
    ask(&[("share.version", 1, SAFE_DOWNGRADE)], false)?;
    ask(&[raised[0], ("nonsense", 1, UPGRADE)], false)?;
    ask(&raised, false)?;
    // The current level is accepted with any type of change.
    ask(&[("kraft.version", 1, UPGRADE), ("metadata.version", metadata_version, SAFE_DOWNGRADE)], false)
}
