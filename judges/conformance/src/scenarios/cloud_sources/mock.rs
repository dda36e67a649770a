//! Runs the mocks of `js/cloud`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use ottla_rival::files::renew;
use ottla_rival::{Server, install, ports, run};
use serde_json::{Value, json};

use crate::process::execute_ok;
use crate::test_bed::TestBed;
use crate::{clients, http};

pub(super) const JS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/js/cloud");

const MODULES: &[&str] =
    &["@grpc/grpc-js@1.14.7", "@grpc/proto-loader@0.8.1", "avro-js@1.12.2", "underscore@1.13.9"];

pub(super) const SALESFORCE_CLIENT: &str = "salesforce-pubsub-api-client@5.5.2";

/// Packages of which only the definitions of protocols are used, each with its folder. What they depend on has 150 MB.
const DEFINITIONS: [(&str, &str); 3] = [
    ("pubsub", "@google-cloud/pubsub@6.5.4"),
    ("google-gax", "google-gax@6.18.2"),
    ("salesforce-pubsub-api-client", SALESFORCE_CLIENT),
];

pub(crate) struct Mock {
    /// Has `ca.pem`, and the keys of logins: `google.json`, `app.pem`, and `app.p12` with the password `secret`.
    pub(crate) dir: PathBuf,
    pub(super) url: String,
    /// Host and port of gRPC.
    pub(crate) endpoint: String,
    pub(crate) control: u16,
    _server: Server,
}

impl Mock {
    pub(crate) fn start(bed: &TestBed, dir: &Path) -> anyhow::Result<Self> {
        let modules = clients::node_modules(&bed.work().join("cloud-mocks"), MODULES)?;
        let packages = definitions(&bed.work().join("cloud-definitions"))?;
        let [control, https, grpc] = ports::free()?;
        let (dir, url) = (dir.join("keys"), format!("https://localhost:{https}"));
        make_keys(bed, &dir, &url)?;
        let mut node = Command::new("node");
        node.env("NODE_PATH", modules).arg(format!("{JS}/main.js")).args([&dir, &packages]);
        node.args([control, https, grpc].map(|port| port.to_string()));
        let _server = Server::start(node, control, &dir.join("../mock.log"))?;
        Ok(Self { dir, url, endpoint: format!("localhost:{grpc}"), control, _server })
    }

    pub(super) fn order(&self, order: &str) -> anyhow::Result<Value> {
        self.order_with(order, &Value::Null)
    }

    pub(super) fn order_with(&self, order: &str, argument: &Value) -> anyhow::Result<Value> {
        let (status, answer) = http::ask(self.control, &format!("POST /{order}"), argument)?;
        ensure!(status == 200, "the mock answers {order} with {status}");
        Ok(answer)
    }

    /// The setting by which a connector trusts the mock.
    pub(crate) fn trust(&self) -> String {
        format!("ottla.ssl.truststore.location={}/ca.pem", self.dir.display())
    }
}

fn definitions(root: &Path) -> anyhow::Result<PathBuf> {
    for (folder, package) in DEFINITIONS {
        let (folder, mark) = (root.join(folder), root.join(format!("{folder}.installed")));
        if fs::read_to_string(&mark).is_ok_and(|had| had == package) {
            continue;
        }
        renew(&folder)?;
        let mut pack = install::online("npm");
        pack.args(["pack", "--silent", package]).current_dir(&folder);
        let archive = execute_ok(pack, "")?.stdout;
        run(Command::new("tar").args(["--strip-components=1", "-xzf", archive.trim()]).current_dir(&folder))?;
        fs::write(mark, package)?;
    }
    Ok(root.to_owned())
}

fn make_keys(bed: &TestBed, dir: &Path, url: &str) -> anyhow::Result<()> {
    let mut tls = Command::new(&bed.pair.ottla);
    tls.arg("tls").arg(dir);
    execute_ok(tls, "")?;
    for words in [
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=app -keyout app.pem -out app.crt",
        "pkcs12 -export -inkey app.pem -in app.crt -passout pass:secret -out app.p12",
    ] {
        let mut openssl = Command::new("openssl");
        openssl.args(words.split(' ')).current_dir(dir);
        execute_ok(openssl, "")?;
    }
    let account = json!({
        "type": "service_account",
        "client_id": "1",
        "client_email": "ottla@acme.example",
        "private_key_id": "1",
        "private_key": fs::read_to_string(dir.join("app.pem"))?,
        "token_uri": format!("{url}/token"),
    });
    Ok(fs::write(dir.join("google.json"), account.to_string())?)
}
