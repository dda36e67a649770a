//! The page of a webhook says why requests were refused.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use ottla_rival::Node;
use ottla_rival::http::Request;

use crate::browser::Browser;
use crate::http;
use crate::process::execute_ok;
use crate::test_bed::TestBed;

pub(super) fn explain_refusal(
    bed: &TestBed,
    node: &Node<'_>,
    port: u16,
    browser: &Browser,
) -> anyhow::Result<()> {
    browser.click("Webhooks")?;
    browser.see("There are no incoming webhooks")?;
    let webhook = |arguments: &[&str]| {
        let mut ottla = Command::new(&bed.pair.ottla);
        ottla.arg("webhook").args(arguments).args(["-b", &node.bootstrap()]);
        execute_ok(ottla, "secret")
    };
    webhook(&["create", "stripe", "--topic", "payments"])?;
    webhook(&["test", "stripe"])?;
    send_with_wrong_signature(port)?;
    browser.click("stripe")?;
    browser.see("another secret")?;
    browser.see("1 event stored in payments")?;
    browser.click("0")?;
    browser.see("ottla.webhook.id")?;
    browser.click("Close")
}

fn send_with_wrong_signature(port: u16) -> anyhow::Result<()> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let signature = format!("t={now},v1={}", "0".repeat(64));
    let request = Request::new("POST /stripe", http::HOST).with_header("Stripe-Signature", &signature);

    let (head, body) = request.with_body("{}").send(http::connect(port)?)?;
    ensure!(head.status == 401, "the response is {}: {body}", head.status);
    Ok(())
}
