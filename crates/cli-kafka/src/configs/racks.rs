//! The warning of `--alter` about patterns of a region that match no broker.

use std::collections::BTreeSet;
use std::io;

use ottla_cli_frame::{ClientProperties, Console};
use ottla_client::Admin;
use ottla_client::admin::DescribeClusterOptions;
use ottla_client::config::Bootstrap;
use ottla_residency::{PLACEMENT, PREFIXES, Region};

/// The controller accepts such a pattern, since its brokers may come later. Writes to standard error alone.
pub(super) async fn warn(
    admin: &Admin,
    added: &ClientProperties,
    console: &mut Console<'_>,
) -> io::Result<()> {
    let patterns = patterns(added);
    // Controllers describe no brokers.
    if patterns.is_empty() || matches!(admin.client().config().bootstrap, Bootstrap::Controllers(_)) {
        return Ok(());
    }
    let with_fenced = DescribeClusterOptions { include_fenced_brokers: true, ..Default::default() };
    let warnings = match admin.describe_cluster(with_fenced).await {
        Ok(cluster) => {
            unmatched(&patterns, &cluster.nodes.iter().filter_map(|node| node.rack.as_deref()).collect())
        }
        Err(error) => {
            vec![format!(
                "cannot tell whether the region has brokers: {error}. Check with `ottla residency`."
            )]
        }
    };
    warnings.iter().try_for_each(|warning| writeln!(console.err()?, "Warning: {warning}"))
}

fn patterns(added: &ClientProperties) -> BTreeSet<&str> {
    let values = [PLACEMENT, PREFIXES].into_iter().filter_map(|key| Some((key, added.get(key)?)));
    let parts = values.flat_map(|(key, value)| value.split(',').map(move |part| (key, part)));
    let patterns = parts
        .filter_map(|(key, part)| if key == PREFIXES { Some(part.split_once(':')?.1) } else { Some(part) });
    patterns.map(str::trim).filter(|pattern| !pattern.is_empty()).collect()
}

fn unmatched(patterns: &BTreeSet<&str>, racks: &BTreeSet<&str>) -> Vec<String> {
    let has_broker =
        |pattern: &str| racks.iter().any(|rack| Region::stored(Some(pattern)).allows(Some(rack)));
    let known = match racks.is_empty() {
        true => "No broker has a broker.rack".to_owned(),
        false => format!("The brokers have the racks {}", Vec::from_iter(racks.iter().copied()).join(", ")),
    };
    let warning = |pattern| {
        format!(
            "the pattern {pattern} matches no broker, so no replica can move there. {known}. Correct the pattern, or start brokers \
             with such a rack; `ottla residency` lists the breaches."
        )
    };
    patterns.iter().filter(|pattern| !has_broker(pattern)).map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pattern_without_a_broker_is_named() {
        let named = |key: &str, value: &str| {
            let added = ClientProperties::from([(key.to_owned(), value.to_owned())]);
            let warnings = unmatched(&patterns(&added), &["eu-1", "us-1"].into());
            assert!(warnings.iter().all(|warning| warning.contains("the racks eu-1, us-1.")));
            warnings.iter().filter_map(|warning| warning.split(' ').nth(2)).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(named(PLACEMENT, "eu-*, zurich,ue-*"), "ue-* zurich");
        assert_eq!(named(PREFIXES, "eu.:eu-1,us.:us"), "us");
        assert_eq!([named(PLACEMENT, ""), named("cleanup.policy", "compact")], ["", ""]);
    }
}
