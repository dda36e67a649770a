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
    let [registry] = Registry::start(bed, &old)?;
    let source_url = registry.url();
    source.python("write_with_schemas", &[("REGISTRY", &source_url)])?;

    report.check("schemas: a registry that starts after the mirror has the same ids, and goes on", || {
        let new = one_node(bed, Product::Ottla, "schemas-new", NEW, &[])?;
        let target = Site::of_one(bed, &new);
        target.follow(&source, "old", "")?;
        target.until_caught_up(&source, "_schemas")?;
        let [registry] = Registry::start(bed, &new)?;
        take_over(&target, &source_url, &registry.url())
    });
    report.check("schemas: so does the node's own registry, which runs before the mirror", || {
        let [port] = ports::free()?;
        let listener = format!("127.0.0.1:{port}");
        let new =
            one_node(bed, Product::Ottla, "schemas-own", NEW, &[("ottla.registry.listener", &listener)])?;
        let (target, url) = (Site::of_one(bed, &new), format!("http://{listener}"));
        eventually(|| target.python("registry_is_empty", &[("REGISTRY", &url)]))?;
        target.follow(&source, "old", "")?;
        take_over(&target, &source_url, &url)
    });
    Ok(())
}

fn take_over(target: &Site<'_>, source_url: &str, url: &str) -> anyhow::Result<()> {
    let registries = [("SOURCE_REGISTRY", source_url), ("REGISTRY", url)];
    eventually(|| target.python("schemas_are_the_same", &registries))?;
    target.python("registry_is_read_only", &registries)?;
    target.promote("old")?;
    target.python("schemas_are_the_same", &registries)?;
    target.python("next_schema_gets_next_id", &registries).map(drop)
}
