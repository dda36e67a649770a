//! Java's system properties for logins, which installations of Kafka pass in `KAFKA_OPTS` as `-Dname=value`.

use std::collections::BTreeMap;
use std::env;

use anyhow::{Context, anyhow};
use ottla_config::{ListenerName, Origin, ServerConfig, Written};
use ottla_sasl::{ALLOWED_URLS, JaasFile, LoginModule, Mechanism};

use super::properties::ClientProperties;
use super::text_file::read_text;

const VARIABLE: &str = "KAFKA_OPTS";
const JAAS_FILE: &str = "java.security.auth.login.config";
const KERBEROS_FILE: &str = "java.security.krb5.conf";

const JAAS: &str = "sasl.jaas.config";
const MECHANISM: &str = "sasl.mechanism";

/// System properties by their names.
#[derive(Debug, Default)]
pub struct JavaOptions(BTreeMap<String, String>);

impl JavaOptions {
    /// The system properties of this process.
    pub(crate) fn of_process() -> Self {
        Self::parse(&env::var(VARIABLE).unwrap_or_default())
    }

    /// The `krb5.conf` that the system properties of this process name.
    pub fn kerberos_configuration() -> Option<String> {
        Self::of_process().0.remove(KERBEROS_FILE)
    }

    /// The system properties in the value of `KAFKA_OPTS`.
    pub fn parse(options: &str) -> Self {
        let definitions = options.split_whitespace().filter_map(|option| option.strip_prefix("-D"));
        let pair = |definition: &str| {
            let (name, value) = definition.split_once('=').unwrap_or((definition, ""));
            (name.to_owned(), value.to_owned())
        };
        Self(definitions.map(pair).collect())
    }

    /// The options in the value of `KAFKA_OPTS` that have no effect, without their values, which may be passwords.
    pub fn ignored(options: &str) -> impl Iterator<Item = &str> {
        let names =
            options.split_whitespace().map(|option| option.split_once('=').map_or(option, |(name, _)| name));
        names.filter(|name| {
            !name
                .strip_prefix("-D")
                .is_some_and(|name| [JAAS_FILE, KERBEROS_FILE, ALLOWED_URLS].contains(&name))
        })
    }

    /// Adds the login module of the section `KafkaClient` to a client that uses SASL and whose own settings have none.
    pub(crate) fn complete_client(&self, properties: &mut ClientProperties) -> anyhow::Result<()> {
        if let Some(urls) = self.0.get(ALLOWED_URLS) {
            properties.entry(ALLOWED_URLS.to_owned()).or_insert_with(|| urls.clone());
        }
        let protocol = properties.get("security.protocol").map(|protocol| protocol.trim().to_uppercase());
        let logs_in = protocol.is_some_and(|protocol| protocol.starts_with("SASL"));
        let mechanism =
            properties.get(MECHANISM).map_or(Some(Mechanism::Gssapi), |name| name.trim().parse().ok());
        let (true, Some(mechanism), false) = (logs_in, mechanism, properties.contains_key(JAAS)) else {
            return Ok(());
        };
        let Some((path, file)) = self.jaas_file()? else { return Ok(()) };
        let module = module_of(&file, &["KafkaClient"], mechanism);
        let missing = || {
            anyhow!("{path}, which is set in {VARIABLE}, has no login module for {mechanism} in KafkaClient")
        };
        properties.insert(JAAS.to_owned(), module.ok_or_else(missing)?.to_text());
        Ok(())
    }

    /// Adds login modules to each SASL listener whose configuration has none: from its own section
    /// `LISTENER.KafkaServer`, or else from `KafkaServer`.
    pub fn complete_server(&self, written: &mut Written) -> anyhow::Result<()> {
        if let Some(urls) = self.0.get(ALLOWED_URLS).filter(|_| !written.contains(ALLOWED_URLS)) {
            written.set(ALLOWED_URLS, urls, Origin::Environment(VARIABLE));
        }
        let Some((_, file)) = self.jaas_file()? else { return Ok(()) };
        // An invalid configuration is reported when the node starts.
        let Ok(config) = ServerConfig::from_written(written) else { return Ok(()) };
        let listeners = config.listeners.security_protocols.iter();
        for (listener, _) in listeners.filter(|(_, protocol)| protocol.uses_sasl()) {
            for mechanism in mechanisms(&config, listener) {
                let own = format!("{}.KafkaServer", listener.as_str().to_lowercase());
                let key = ServerConfig::jaas_key(listener, mechanism.as_str());
                let module = module_of(&file, &[&own, "KafkaServer"], mechanism);
                if let Some(module) = module.filter(|_| !written.contains(&key)) {
                    written.set(key, module.to_text(), Origin::Environment(VARIABLE));
                }
            }
        }
        Ok(())
    }

    fn jaas_file(&self) -> anyhow::Result<Option<(&str, JaasFile)>> {
        let Some(path) = self.0.get(JAAS_FILE) else { return Ok(None) };
        let text = read_text(path);
        let text = text.map_err(|error| anyhow!("{error}; {VARIABLE} names the file as {JAAS_FILE}"))?;
        let file = text.parse().with_context(|| format!("{path}, which {VARIABLE} names"))?;
        Ok(Some((path, file)))
    }
}

/// The mechanisms by which clients and other nodes may log in to a listener.
fn mechanisms(config: &ServerConfig, listener: &ListenerName) -> Vec<Mechanism> {
    let Ok(keys) = config.for_listener(listener) else { return Vec::new() };
    let own = [keys.sasl.sasl_mechanism_inter_broker_protocol, keys.kraft.sasl_mechanism_controller_protocol];
    let names = keys.sasl.sasl_enabled_mechanisms.into_iter().chain(own);
    names.filter_map(|name| name.parse().ok()).collect()
}

fn module_of<'a>(file: &'a JaasFile, sections: &[&str], mechanism: Mechanism) -> Option<&'a LoginModule> {
    let section = sections.iter().find_map(|name| file.section(name))?;
    section.iter().find(|module| module.is_for(mechanism))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::parse_pairs;

    const SERVER: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
        listeners=IN://localhost:9091,OUT://localhost:9092,CONTROLLER://localhost:9093\n\
        listener.security.protocol.map=IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
        inter.broker.listener.name=IN\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
        sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n";

    /// Options that name a JAAS file with users in each section.
    fn options() -> (tempfile::TempDir, JavaOptions) {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("jaas.conf");
        let section = |name: &str, user: &str| {
            format!(
                "{name} {{ org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" \
                 password=\"a \\\"b\\\\\"; }};\n"
            )
        };
        let text = [("KafkaServer", "all"), ("out.KafkaServer", "out"), ("KafkaClient", "client")]
            .map(|(name, user)| section(name, user));
        fs::write(&file, text.concat()).unwrap();
        let options = JavaOptions::parse(&format!("-Xmx1g -D{JAAS_FILE}={}", file.display()));
        (directory, options)
    }

    fn login(text: &str) -> (String, String) {
        let module: LoginModule = text.parse().unwrap();
        let option = |name: &str| module.option(name).unwrap().expose().to_owned();
        (option("username"), option("password"))
    }

    #[test]
    fn node_takes_missing_login_modules_from_jaas_file() {
        let (_directory, options) = options();
        let mut written = Written::from_file("server.properties", SERVER.as_bytes()).unwrap();
        options.complete_server(&mut written).unwrap();
        let of = |written: &Written, listener: &str| {
            login(written.text(&format!("listener.name.{listener}.plain.sasl.jaas.config")).unwrap())
        };
        let password = || "a \"b\\".to_owned();
        assert_eq!(of(&written, "in"), ("all".to_owned(), password()));
        assert_eq!(of(&written, "out"), ("out".to_owned(), password()));
        let own =
            format!("{SERVER}listener.name.in.plain.sasl.jaas.config=M required username=own password=x;\n");
        let mut written = Written::from_file("server.properties", own.as_bytes()).unwrap();
        options.complete_server(&mut written).unwrap();
        assert_eq!(of(&written, "in").0, "own");
    }

    #[test]
    fn client_takes_login_module_only_with_sasl() {
        let (_directory, options) = options();
        let mut properties = parse_pairs(["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN"]);
        options.complete_client(&mut properties).unwrap();
        assert_eq!(login(&properties[JAAS]).0, "client");
        let mut plain = parse_pairs(["sasl.mechanism=PLAIN"]);
        options.complete_client(&mut plain).unwrap();
        assert!(!plain.contains_key(JAAS));
        let mut other = parse_pairs(["security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256"]);
        let error = options.complete_client(&mut other).unwrap_err().to_string();
        assert!(error.ends_with("has no login module for SCRAM-SHA-256 in KafkaClient"), "{error}");
    }

    #[test]
    fn missing_file_is_named() {
        let options = JavaOptions::parse(&format!("-D{JAAS_FILE}=/no/such/file"));
        let error = options.complete_server(&mut Written::default()).unwrap_err();
        assert!(
            error.to_string().starts_with("cannot read /no/such/file: ")
                && error.to_string().contains("KAFKA_OPTS names"),
            "{error}"
        );
    }

    #[test]
    fn files_are_read_in_any_encoding() {
        const TEXT: &str = "KafkaClient {\r\n  org.apache.kafka.common.security.plain.PlainLoginModule required\r\n  // Ann's\r\n  \
             username=\"ann\" password=\"Zürich\";\r\n};\r\n";
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("jaas.conf");
        let options = JavaOptions::parse(&format!("-D{JAAS_FILE}={}", file.display()));
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            marked.clone().into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            TEXT.replace("\r\n", "\r").into_bytes(),
        ] {
            fs::write(&file, bytes).unwrap();
            let mut properties = parse_pairs(["security.protocol=SASL_SSL", "sasl.mechanism=PLAIN"]);
            options.complete_client(&mut properties).unwrap();
            assert_eq!(login(&properties[JAAS]), ("ann".to_owned(), "Zürich".to_owned()));
        }
    }
}
