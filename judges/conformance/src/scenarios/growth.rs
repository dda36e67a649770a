//! What the services cost at ten times the size and after churn. The programs are in `python/growth`, and leave their figures in
//! `figures.md` of their work directory.

use super::Scenario;
use super::operating::tell;

pub(super) const SCALE: Scenario = Scenario {
    name: "growth",
    about: "memory, bytes, connections, descriptors and CPU time of each service grow no faster than its work",
    is_of_our_tools: false,
    run: |bed, report| tell(bed, report, "growth_story", || Ok(vec!["scale".into()])),
};

pub(super) const CHURN: Scenario = Scenario {
    name: "growth-churn",
    about: "ten rounds of creating and deleting leave nothing behind, and internal topics stop growing",
    is_of_our_tools: false,
    run: |bed, report| tell(bed, report, "growth_story", || Ok(vec!["churn".into()])),
};

pub(super) const CROWD: Scenario = Scenario {
    name: "growth-crowd",
    about: "1,000 stalled readers stay within ottla.memory, delay no other, and all finish",
    is_of_our_tools: false,
    run: |bed, report| tell(bed, report, "growth_story", || Ok(vec!["crowd".into()])),
};

pub(super) const FLEET: Scenario = Scenario {
    name: "growth-fleet",
    about: "a returning MQTT fleet needs one pass over the log; its CPU time beside mosquitto's",
    is_of_our_tools: false,
    run: |bed, report| {
        tell(bed, report, "growth_story", || {
            let is_installed = || std::path::Path::new("/usr/sbin/mosquitto").exists();
            ottla_rival::install::packages_unless(is_installed, &["mosquitto"])?;
            Ok(vec!["fleet".into()])
        })
    },
};
