//! Key stores and passwords, which variables name as files of one folder.

use std::fs;
use std::path::Path;

use super::Variables;
use super::settings::{ADVERTISED_LISTENERS, SettingError};

/// A variable that names a file, and the variable that it becomes.
struct Secret {
    variable: &'static str,
    becomes: &'static str,
    value: Value,
}

/// What the new variable contains.
#[derive(Clone, Copy)]
enum Value {
    /// The path of the file.
    Path,
    /// The password in it.
    Password,
}

const KEY_STORE: [Secret; 3] = [
    Secret {
        variable: "KAFKA_SSL_KEYSTORE_FILENAME",
        becomes: "KAFKA_SSL_KEYSTORE_LOCATION",
        value: Value::Path,
    },
    Secret {
        variable: "KAFKA_SSL_KEY_CREDENTIALS",
        becomes: "KAFKA_SSL_KEY_PASSWORD",
        value: Value::Password,
    },
    Secret {
        variable: "KAFKA_SSL_KEYSTORE_CREDENTIALS",
        becomes: "KAFKA_SSL_KEYSTORE_PASSWORD",
        value: Value::Password,
    },
];

const TRUST_STORE: [Secret; 2] = [
    Secret {
        variable: "KAFKA_SSL_TRUSTSTORE_FILENAME",
        becomes: "KAFKA_SSL_TRUSTSTORE_LOCATION",
        value: Value::Path,
    },
    Secret {
        variable: "KAFKA_SSL_TRUSTSTORE_CREDENTIALS",
        becomes: "KAFKA_SSL_TRUSTSTORE_PASSWORD",
        value: Value::Password,
    },
];

/// Replaces the variables that name files. As in Apache Kafka's image, a key store is required if an advertised listener
/// is called `SSL`, and a trust store if clients need certificates as well.
pub(super) fn read(variables: &mut Variables, folder: &Path) -> Result<(), SettingError> {
    let text = |name: &str| variables.get(name).map_or("", String::as_str);
    if !text(ADVERTISED_LISTENERS).contains("SSL://") {
        return Ok(());
    }
    let client_auth = text("KAFKA_SSL_CLIENT_AUTH");
    let checks_clients = ["required", "requested"].iter().any(|word| client_auth.contains(word));
    KEY_STORE.iter().try_for_each(|secret| secret.read(variables, folder))?;
    if checks_clients {
        TRUST_STORE.iter().try_for_each(|secret| secret.read(variables, folder))?;
    }
    Ok(())
}

impl Secret {
    fn read(&self, variables: &mut Variables, folder: &Path) -> Result<(), SettingError> {
        let Some(name) = variables.remove(self.variable).filter(|name| !name.is_empty()) else {
            return match variables.contains_key(self.becomes) {
                true => Ok(()),
                false => Err(SettingError::NoSecret { variable: self.variable, folder: folder.to_owned() }),
            };
        };
        let path = folder.join(name);
        let unreadable =
            |cause| SettingError::Unreadable { path: path.clone(), variable: self.variable, cause };
        let value = match self.value {
            Value::Path => fs::metadata(&path).map(|_| path.display().to_string()),
            Value::Password => fs::read(&path).and_then(|bytes| {
                // The decoder's error would show a byte of the password.
                let text = ottla_java::text::decode(&bytes)
                    .map_err(|_| std::io::Error::other("save it as UTF-8"))?;
                Ok(text.trim_end_matches(['\r', '\n']).to_owned())
            }),
        };
        variables.insert(self.becomes.to_owned(), value.map_err(unreadable)?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> Variables {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    const SSL: (&str, &str) = (ADVERTISED_LISTENERS, "SSL://localhost:9093,SSL-INTERNAL://broker:19093");

    #[test]
    fn files_become_paths_and_passwords() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("keys.jks"), "").unwrap();
        fs::write(folder.path().join("password"), "abcdefgh\r\n").unwrap();
        let mut found = variables(&[
            SSL,
            ("KAFKA_SSL_KEYSTORE_FILENAME", "keys.jks"),
            ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "password"),
            ("KAFKA_SSL_KEY_CREDENTIALS", "password"),
        ]);
        read(&mut found, folder.path()).unwrap();
        let location = folder.path().join("keys.jks").display().to_string();
        let expected = [
            SSL,
            ("KAFKA_SSL_KEYSTORE_LOCATION", location.as_str()),
            ("KAFKA_SSL_KEYSTORE_PASSWORD", "abcdefgh"),
            ("KAFKA_SSL_KEY_PASSWORD", "abcdefgh"),
        ];
        assert_eq!(found, variables(&expected));

        found.insert("KAFKA_SSL_CLIENT_AUTH".to_owned(), "required".to_owned());
        let error = read(&mut found, folder.path()).unwrap_err().to_string();
        assert!(error.starts_with("KAFKA_SSL_TRUSTSTORE_FILENAME environment variable not set"), "{error}");
    }

    #[test]
    fn missing_file_is_named() {
        let mut missing = variables(&[SSL, ("KAFKA_SSL_KEYSTORE_FILENAME", "keys.jks")]);
        let error = read(&mut missing, Path::new("/no/such/folder")).unwrap_err().to_string();
        assert!(
            error
                .starts_with("cannot read /no/such/folder/keys.jks, which KAFKA_SSL_KEYSTORE_FILENAME names"),
            "{error}"
        );
    }

    #[test]
    fn listeners_without_tls_need_no_secrets() {
        let plain = variables(&[(ADVERTISED_LISTENERS, "PLAINTEXT://localhost:9092")]);
        let mut read_variables = plain.clone();
        read(&mut read_variables, Path::new("/no/such/folder")).unwrap();
        assert_eq!(read_variables, plain);
    }

    #[test]
    fn error_shows_no_byte_of_a_password() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("password"), b"gr\xfcn").unwrap();
        let mut found = variables(&[("KAFKA_SSL_KEY_CREDENTIALS", "password")]);
        let Err(SettingError::Unreadable { cause, .. }) = KEY_STORE[1].read(&mut found, folder.path()) else {
            panic!("the password was read")
        };
        assert_eq!(cause.to_string(), "save it as UTF-8");
    }
}
