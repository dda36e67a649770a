//! Access keys of S3 in a file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use object_store::aws::AwsCredential;
use object_store::{CredentialProvider, Error};
use ottla_java::Properties;

/// The id, the secret and the session token, as AWS names them, and as Aiven's plugin does.
const AWS_KEYS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
const PLUGIN_KEYS: [&str; 3] = ["aws.access.key.id", "aws.secret.access.key", "aws.session.token"];

const DEFAULT_PROFILE: &str = "default";

/// A file like `~/.aws/credentials`, or one with the properties of Aiven's plugin. Each request reads it, so that keys can be rotated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFile {
    pub(crate) path: PathBuf,
    pub(crate) profile: Option<String>,
}

impl KeyFile {
    pub(crate) fn read(&self) -> Result<AwsCredential, String> {
        let bytes = std::fs::read(&self.path).map_err(|error| error.to_string());
        bytes
            .and_then(|bytes| parse(&bytes, self.profile.as_deref().unwrap_or(DEFAULT_PROFILE)))
            .map_err(|cause| format!("cannot read the credentials in {}: {cause}", self.path.display()))
    }
}

#[async_trait::async_trait]
impl CredentialProvider for KeyFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> Result<Arc<AwsCredential>, Error> {
        self.read().map(Arc::new).map_err(|cause| Error::Generic { store: "S3", source: cause.into() })
    }
}

fn parse(bytes: &[u8], profile: &str) -> Result<AwsCredential, String> {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    if let Ok(properties) = Properties::parse(bytes) {
        let value = |key: &str| {
            let entry = properties.get(&format!("rsm.config.storage.{key}")).or_else(|| properties.get(key));
            entry.map(|entry| entry.value.trim().to_owned())
        };
        if PLUGIN_KEYS.iter().any(|key| value(key).is_some()) {
            return credential(PLUGIN_KEYS, "it", value);
        }
    }
    let text = String::from_utf8_lossy(bytes);
    let profiles = profiles(&text);
    if !profiles.is_empty() && !profiles.contains_key(profile) {
        let known = profiles.into_keys().collect::<Vec<_>>().join(", ");
        return Err(format!("it has no profile {profile}, only {known:.200}; add profile=NAME to the URL"));
    }
    let value = |key: &str| Some((*profiles.get(profile)?.get(key)?).to_owned());
    credential(AWS_KEYS, &format!("the profile {profile}"), value)
}

/// The values of each profile. Those before the first heading belong to the default one.
fn profiles(text: &str) -> BTreeMap<&str, BTreeMap<String, &str>> {
    let (mut profiles, mut name) = (BTreeMap::<_, BTreeMap<_, _>>::new(), DEFAULT_PROFILE);
    for line in text.lines().map(str::trim) {
        let begins_word = |at: &usize| *at == 0 || line[..*at].ends_with([' ', '\t']);
        let comment = line.match_indices(['#', ';']).map(|(at, _)| at).find(begins_word);
        let line = &line[..comment.unwrap_or(line.len())];
        if let Some((heading, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            name = heading.trim().trim_start_matches("profile ").trim();
        } else if let Some((key, value)) = line.split_once('=') {
            profiles.entry(name).or_default().insert(key.trim().to_ascii_lowercase(), value.trim());
        }
    }
    profiles
}

fn credential(
    [id, secret, token]: [&str; 3],
    place: &str,
    value: impl Fn(&str) -> Option<String>,
) -> Result<AwsCredential, String> {
    let optional = |key: &str| match value(key).filter(|value| !value.is_empty()) {
        // The library would panic when it puts the value into a header.
        Some(value) if value.contains(char::is_control) => Err(format!("{key} has a control character")),
        value => Ok(value),
    };
    let needed = |key: &str| optional(key)?.ok_or_else(|| format!("{place} has no line {key}=…"));
    Ok(AwsCredential { key_id: needed(id)?, secret_key: needed(secret)?, token: optional(token)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, profile: &str) -> String {
        match parse(text.as_bytes(), profile) {
            Ok(found) => format!("{} {} {}", found.key_id, found.secret_key, found.token.unwrap_or_default()),
            Err(cause) => cause,
        }
    }

    #[test]
    fn file_of_aws_with_profiles_comments_and_the_marks_of_windows() {
        let text = "\u{feff}[default]\r\n# C:\\users\r\naws_access_key_id = a ; old\r\nAWS_SECRET_ACCESS_KEY=b/#+\r\n\
                    ;aws_session_token=x\r\n\r\n[profile night] # backups\r\naws_access_key_id=c\r\n\
                    aws_secret_access_key=d\r\naws_session_token=e==\r\n[role]\r\nrole_arn=r\r\n";
        assert_eq!(read(text, "default"), "a b/#+ ");
        assert_eq!(read(text, "night"), "c d e==");
        assert_eq!(read(text, "role"), "the profile role has no line aws_access_key_id=…");
        assert!(read(text, "day").starts_with("it has no profile day, only default, night, role;"));
    }

    #[test]
    fn properties_of_the_plugin_have_no_profiles() {
        assert_eq!(
            read("\u{feff}aws.access.key.id=a\nrsm.config.storage.aws.secret.access.key: b", "x"),
            "a b "
        );
        assert_eq!(read("aws.access.key.id=a", "x"), "it has no line aws.secret.access.key=…");
        assert_eq!(read("aws.access.key.id=a\\nb", "x"), "aws.access.key.id has a control character");
    }
}
