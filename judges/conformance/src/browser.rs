//! Controls a real browser by WebDriver, with clicks and keys as a user would.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_rival::files::renew;
use ottla_rival::{Server, install, ports};
use serde_json::{Value, json};

use crate::http;
use crate::process::until;

/// The Debian packages of the browser and its driver.
const PACKAGES: [&str; 2] = ["chromium", "chromium-driver"];

/// The field with an element's id in WebDriver's JSON.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// Options that keep the browser from connecting to anything but the page.
const ARGUMENTS: [&str; 8] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-first-run",
    "--window-size=1280,900",
];

/// The colour scheme of the system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scheme {
    Light,
    Dark,
}

/// A browser with one window. It ends when dropped.
#[derive(Debug)]
pub(crate) struct Browser {
    _driver: Server,
    port: u16,
    session: String,
}

impl Browser {
    /// Starts a browser with an empty profile in `dir`. Installs it if it is missing, which takes a minute.
    pub(crate) fn start(dir: &Path) -> anyhow::Result<Self> {
        install()?;
        renew(dir)?;
        let [port] = ports::free()?;
        let mut command = Command::new("chromedriver");
        command.arg(format!("--port={port}"));
        let driver = Server::start(command, port, &dir.join("driver.log"))?;
        let mut arguments: Vec<String> = ARGUMENTS.map(str::to_owned).to_vec();
        arguments.push(format!("--user-data-dir={}", dir.join("profile").display()));
        // As root, Chromium does not start with its sandbox.
        if fs::metadata("/proc/self")?.uid() == 0 {
            arguments.push("--no-sandbox".to_owned());
        }
        let wanted = json!({"browserName": "chrome", "goog:chromeOptions": {"args": arguments}});
        let mut browser = Self { _driver: driver, port, session: String::new() };
        let answer = browser.ask("POST /session", &json!({"capabilities": {"alwaysMatch": wanted}}))?;
        browser.session = answer["sessionId"].as_str().context("the browser has no session")?.to_owned();
        Ok(browser)
    }

    fn ask(&self, line: &str, body: &Value) -> anyhow::Result<Value> {
        let (status, mut answer) = http::ask_by_length(self.port, line, body)?;
        ensure!(status == 200, "{line}: {}", answer["value"]["message"]);
        Ok(answer["value"].take())
    }

    fn command(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        self.ask(&format!("POST /session/{}/{path}", self.session), body)
    }

    /// Opens a URL as soon as its server listens. A node starts its console after its broker.
    pub(crate) fn open(&self, url: &str) -> anyhow::Result<()> {
        let opened = until(|| match self.command("url", &json!({"url": url})) {
            Err(error) if format!("{error:#}").contains("ERR_CONNECTION_REFUSED") => Ok(false),
            outcome => outcome.map(|_| true),
        });
        opened.with_context(|| format!("cannot open {url}"))
    }

    /// Waits for the link or button with this text and clicks on it.
    pub(crate) fn click(&self, text: &str) -> anyhow::Result<()> {
        let path = format!("//*[self::a or self::button or self::summary][normalize-space(.)=\"{text}\"]");
        self.click_at(&path).with_context(|| format!("nothing to click on says “{text}”"))
    }

    /// Selects an entry of the list with this label.
    pub(crate) fn choose(&self, list: &str, entry: &str) -> anyhow::Result<()> {
        let path = format!("//label[span=\"{list}\"]//option[normalize-space(.)=\"{entry}\"]");
        self.click_at(&path).with_context(|| format!("the list “{list}” has no entry “{entry}”"))
    }

    /// Replaces the text of the field with this label.
    pub(crate) fn write(&self, field: &str, text: &str) -> anyhow::Result<()> {
        let path = format!("//label[span=\"{field}\"]//*[self::input or self::textarea]");
        self.click_at(&path).with_context(|| format!("there is no field “{field}”"))?;
        let element = self.command("elements", &json!({"using": "xpath", "value": path}))?;
        let element = element.as_array().and_then(|found| found.last()).context("the field is gone")?;
        let id = element[ELEMENT].as_str().context("an element has no id")?;
        self.command(&format!("element/{id}/clear"), &json!({}))?;
        self.command(&format!("element/{id}/value"), &json!({"text": text})).map(drop)
    }

    /// If several elements match, the last one is meant, which is in an open dialog.
    fn click_at(&self, path: &str) -> anyhow::Result<()> {
        until(|| {
            let found = self.command("elements", &json!({"using": "xpath", "value": path}))?;
            let Some(element) = found.as_array().and_then(|found| found.last()) else { return Ok(false) };
            let id = element[ELEMENT].as_str().context("an element has no id")?;
            // Retry, since the element may be replaced or covered at this moment.
            Ok(self.command(&format!("element/{id}/click"), &json!({})).is_ok())
        })
    }

    /// Waits until the page shows a text.
    pub(crate) fn see(&self, text: &str) -> anyhow::Result<()> {
        let mut shown = String::new();
        let seen = until(|| {
            shown = self.run("return document.body.innerText")?.as_str().unwrap_or_default().to_owned();
            Ok(shown.contains(text))
        });
        if seen.is_err() {
            bail!("the page does not show “{text}”, but:\n{shown}");
        }
        Ok(())
    }

    /// Opens the page's folded sections until it shows a text, such as one of many warnings.
    pub(crate) fn see_unfolded(&self, text: &str) -> anyhow::Result<()> {
        let unfold = "document.querySelectorAll('details').forEach((section) => (section.open = true)); return document.body.innerText";
        let seen = until(|| Ok(self.run(unfold)?.as_str().is_some_and(|shown| shown.contains(text))));
        seen.or_else(|_| self.see(text))
    }

    /// Runs a script and returns its result.
    pub(crate) fn run(&self, script: &str) -> anyhow::Result<Value> {
        self.command("execute/sync", &json!({"script": script, "args": []}))
    }

    /// Sets the system's colour scheme for pages.
    pub(crate) fn set_scheme(&self, scheme: Scheme) -> anyhow::Result<()> {
        let value = if scheme == Scheme::Dark { "dark" } else { "light" };
        let features = json!([{"name": "prefers-color-scheme", "value": value}]);
        self.developer("Emulation.setEmulatedMedia", json!({"features": features})).map(drop)
    }

    /// Gives the page the size of a phone, or of the window again.
    pub(crate) fn set_phone(&self, is_phone: bool) -> anyhow::Result<()> {
        let size = json!({"width": 390, "height": 844, "deviceScaleFactor": 2, "mobile": true});
        let (command, parameters) = if is_phone {
            ("Emulation.setDeviceMetricsOverride", size)
        } else {
            ("Emulation.clearDeviceMetricsOverride", json!({}))
        };
        self.developer(command, parameters).map(drop)
    }

    /// Takes a screenshot of the window.
    pub(crate) fn screenshot(&self, file: &Path) -> anyhow::Result<()> {
        let taken = self.developer("Page.captureScreenshot", json!({"format": "webp", "quality": 80}))?;
        let bytes = STANDARD.decode(taken["data"].as_str().unwrap_or_default())?;
        fs::write(file, bytes).with_context(|| format!("cannot write {}", file.display()))
    }

    fn developer(&self, command: &str, parameters: Value) -> anyhow::Result<Value> {
        self.command("goog/cdp/execute", &json!({"cmd": command, "params": parameters}))
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The driver does not end the browser when it ends itself.
        let _ = self.ask(&format!("DELETE /session/{}", self.session), &Value::Null);
    }
}

fn install() -> anyhow::Result<()> {
    let works =
        || Command::new("chromedriver").arg("--version").output().is_ok_and(|output| output.status.success());
    install::packages_unless(works, &PACKAGES)
}
