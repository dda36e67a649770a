//! A console whose users sign in. They can do only what their ACLs allow, through the node's services and through a worker that does not know users.

use anyhow::ensure;
use ottla_rival::{Node, Product, ports, run as run_tool};

use crate::browser::Browser;
use crate::report::Report;
use crate::test_bed::TestBed;

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required user_ann=\"secret\" user_eve=\"secret\";";

/// Settings of a node whose users sign in, and have no rights without an ACL.
pub(super) const SETTINGS: [(&str, &str); 4] = [
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
    ),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

/// Ann may read one topic, later all; Eve may do nothing.
pub(super) fn check(bed: &TestBed, report: &mut Report, browser: &Browser) -> anyhow::Result<()> {
    let [console] = ports::free()?;
    let [schemas, sql, connect, login] = ports::free()?.map(|port| format!("127.0.0.1:{port}"));
    // On a loopback address, users would not have to sign in.
    let address = format!("0.0.0.0:{console}");
    let listeners = format!("SASL_PLAINTEXT://{login}");
    let own = [
        ("listeners", listeners.as_str()),
        ("listener.name.sasl_plaintext.plain.sasl.jaas.config", USERS),
        ("ottla.console.listener", &address),
        ("ottla.registry.listener", &schemas),
        ("ottla.sql.listener", &sql),
        ("ottla.console.connect", &connect),
    ];
    let node = bed.fresh_with("console-users", &[&SETTINGS[..], &own].concat())?;
    let page = format!("http://127.0.0.1:{console}/");
    let doors =
        [("schemas", "GET", "{}"), ("connectors", "GET", "{}"), ("sql", "POST", r#"{"sql":"SHOW TOPICS;"}"#)];
    report.check("users without rights reach neither topics by SQL nor connectors", || {
        sign_in(browser, &page, "eve")?;
        let register = ("schemas/orders-value", "POST", r#"{"type":"AVRO","schema":"\"string\""}"#);
        let create = ("connectors", "POST", r#"{"name":"a","settings":{}}"#);
        let stream = (
            "sql",
            "POST",
            r#"{"sql":"CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');"}"#,
        );
        for (path, method, body) in [doors[1], register, create, stream] {
            let status = status(browser, path, method, body)?;
            ensure!(status == 403, "{method} {path} of a user without rights has status {status}");
        }
        browser.click("Connectors")?;
        browser.see("seeing connectors requires Describe permission on the cluster")?;
        browser.click("Sign out")
    });
    report.check("users with rights on the cluster do", || {
        acl(bed, &node, &["--operation", "Alter", "--cluster"])?;
        sign_in(browser, &page, "ann")?;
        for (path, method, body) in doors {
            let status = status(browser, path, method, body)?;
            ensure!(status == 200, "{method} {path} of an administrator has status {status}");
        }
        Ok(())
    });
    Ok(())
}

pub(super) fn sign_in(browser: &Browser, page: &str, user: &str) -> anyhow::Result<()> {
    browser.open(page)?;
    browser.write("Name", user)?;
    browser.write("Password", "secret")?;
    browser.click("Sign in")?;
    browser.see("Sign out")
}

/// The status of a request that the page could send.
fn status(browser: &Browser, path: &str, method: &str, body: &str) -> anyhow::Result<u64> {
    let body = if method == "GET" { "undefined".to_owned() } else { format!("{body:?}") };
    let script = format!(
        "const request = new XMLHttpRequest(); request.open('{method}', '/api/{path}', false); \
         request.setRequestHeader('content-type', 'application/json'); request.send({body}); return request.status"
    );
    Ok(browser.run(&script)?.as_u64().unwrap_or_default())
}

fn acl(bed: &TestBed, node: &Node<'_>, rule: &[&str]) -> anyhow::Result<()> {
    let mut tool = bed.tool(Product::Ottla, "acls")?;
    tool.args(["--bootstrap-server", &node.bootstrap(), "--add", "--allow-principal", "User:ann"]);
    run_tool(tool.args(rule))
}
