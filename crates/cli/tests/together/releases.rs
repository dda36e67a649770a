//! Commands with the meaning that `ottla.legacy` keeps.

use crate::node::Node;

#[test]
fn connector_that_lacks_a_variable_is_created_only_with_the_legacy_key() {
    for (settings, is_created) in [(&[][..], false), (&["ottla.legacy=connector-create"][..], true)] {
        let node = Node::start(settings);
        let line = "connector create out FileStreamSink topics=orders file=${env:OTTLA_TEST_ABSENT}";
        let line = format!("{line} --worker {}", node.address("Connect"));
        let ended = node.ask(&line, "");
        let is_refused = ended.err.contains("out was not created");
        assert_eq!((ended.is_ok, is_refused), (is_created, !is_created), "{ended:?}");
    }
}
