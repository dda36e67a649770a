//! The topic `_schemas` is mirrored like any other. A registry at the target shows its schemas with the same ids, takes no
//! new ones until `promote`, and then gives out the next id.

use ottla_rival::{Product, ports};

use super::site::Site;
use super::{NEW, OLD, eventually, one_node};
use crate::registry::Registry;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let old = one_node(bed, Product::Kafka, "schemas-old", OLD, &[])?;
    let source = Site::of_one(bed, &old);
    let [source_registry] = Registry::start(bed, &old)?;
    let source_url = source_registry.url();
    source.python("write_with_schemas", &[("REGISTRY", &source_url)])?;

    let new = one_node(bed, Product::Ottla, "schemas-new", NEW, &[])?;
    let target = Site::of_one(bed, &new);
    target.follow(&source, "old", "")?;
    target.until_caught_up(&source, "_schemas")?;
    let [registry] = Registry::start(bed, &new)?;
    take_over(report, "a registry that starts after the mirror", &target, &source_url, &registry.url());
    drop((registry, new));

    let [port] = ports::free()?;
    let listener = format!("127.0.0.1:{port}");
    let new = one_node(bed, Product::Ottla, "schemas-own", NEW, &[("ottla.registry.listener", &listener)])?;
    let (target, url) = (Site::of_one(bed, &new), format!("http://{listener}"));
    eventually(|| target.python("registry_is_empty", &[("REGISTRY", &url)]))?;
    target.follow(&source, "old", "")?;
    take_over(report, "the node's registry, which runs before the mirror,", &target, &source_url, &url);
    Ok(())
}

fn take_over(report: &mut Report, who: &str, target: &Site<'_>, source_url: &str, url: &str) {
    let python =
        |check| target.python(check, &[("SOURCE_REGISTRY", source_url), ("REGISTRY", url)]).map(drop);
    let has_schemas = report
        .check(&format!("schemas: {who} has the same ids"), || eventually(|| python("schemas_are_the_same")));
    if !has_schemas {
        return;
    }
    report.check(&format!("schemas: {who} is read-only"), || python("registry_is_read_only"));
    report.check(&format!("schemas: {who} gives out the next id after promote"), || {
        target.promote("old")?;
        python("schemas_are_the_same")?;
        python("next_schema_gets_next_id")
    });
}
