//! Tests of the tables of keys, and of the page that `cargo xtask docs` writes from them.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use expect_test::expect_file;
use fancy_regex::Regex;
use ottla_connect_core::{BuiltIn, COMMON_KEYS, ConfigKey, SINK_KEYS, SOURCE_KEYS};
use ottla_connectors::{CONNECTORS, file, reference_page};
use ottla_connectors_databases::{jdbc, mysql, postgres};
use ottla_connectors_http::{elasticsearch, http, qdrant, webhook};
use ottla_connectors_warehouses::{objects, redis};

#[test]
fn page_is_up_to_date() {
    expect_file!["../../../../docs/reference/connect-settings.md"].assert_eq(&reference_page());
}

#[test]
fn page_has_all_classes_and_keys() {
    let page = reference_page();
    for BuiltIn { class, .. } in CONNECTORS {
        assert!(page.contains(&format!("| `{}` |", class.class)), "{} has no chapter", class.class);
        let mut names = BTreeSet::new();
        for key in [COMMON_KEYS, SOURCE_KEYS, SINK_KEYS, class.keys].concat() {
            assert!(names.insert(key.name), "{} declares {} twice", class.class, key.name);
            assert!(page.contains(&format!("`{}`", key.name)), "the page lacks {}", key.name);
            assert!(key.documentation.ends_with('.'), "{} has no sentence", key.name);
        }
    }
}

#[test]
fn defaults_are_valid() {
    let error = |key: &ConfigKey| key.error(key.default_text()?);
    let errors: Vec<_> =
        CONNECTORS.iter().flat_map(|connector| connector.class.keys).filter_map(error).collect();
    assert_eq!(errors, [""; 0]);
}

/// The source below a path, without tests.
fn source(path: &Path) -> String {
    if path.is_dir() {
        return fs::read_dir(path)
            .expect("a directory")
            .map(|entry| source(&entry.expect("an entry").path()))
            .collect();
    }
    let text = fs::read_to_string(path).expect("a source file");
    text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().to_owned()
}

/// `KeyValues` panics at an undeclared key only where a test gets to. This finds those in all branches.
#[test]
fn code_reads_only_declared_keys() {
    let readers: &[(&str, &[BuiltIn])] = &[
        ("debezium/src/settings.rs", &[postgres::BUILT_IN]),
        ("debezium/src/settings.rs", &[mysql::MYSQL]),
        ("connectors-databases/src/postgres/settings.rs", &[postgres::BUILT_IN]),
        ("connectors-databases/src/mysql/settings.rs", &[mysql::MYSQL]),
        ("connectors-databases/src/jdbc/settings.rs", &[jdbc::DEBEZIUM, jdbc::CONFLUENT]),
        ("connectors-databases/src/jdbc/source", &[jdbc::SOURCE]),
        ("connectors-http/src/elasticsearch", &[elasticsearch::ELASTICSEARCH, elasticsearch::OPENSEARCH]),
        ("connectors-http/src/http", &[http::BUILT_IN]),
        ("connectors-http/src/webhook", &[webhook::BUILT_IN]),
        ("connectors-http/src/qdrant", &[qdrant::BUILT_IN]),
        ("connectors-warehouses/src/redis", &[redis::BUILT_IN]),
        ("connectors-warehouses/src/objects", &[objects::S3, objects::GCS, objects::AZURE]),
        ("connectors/src/file", &[file::SOURCE, file::SINK]),
    ];
    let methods = "raw|text|optional|list|optional_string|string|required|parse|number|is_true|choice";
    let call =
        Regex::new(&format!(r#"\b(?:keys|values)\s*\.(?:{methods})(?:::<\w+>)?\(\s*"([^"]+)""#)).unwrap();
    let mut count = 0;
    for (path, connectors) in readers {
        let source = source(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path));
        for found in call.captures_iter(source.as_str()) {
            let name = found.unwrap().get(1).unwrap().as_str();
            let mut keys = connectors.iter().flat_map(|connector| connector.class.keys);
            assert!(keys.any(|key| key.name == name), "{path} reads {name}, which its table lacks");
            count += 1;
        }
    }
    assert!(count > 200, "only {count} calls were found");
}
