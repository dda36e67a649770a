//! SCRAM credentials of users.

use ottla_cli_frame::java::exception_text;
use ottla_cli_frame::random::random_bytes;
use ottla_cli_frame::{Arguments, ClientProperties, Console, Stop};
use ottla_client::Admin;
use ottla_client::admin::ScramCredentialChange;
use ottla_sasl::{Mechanism, ScramMechanism};
use ottla_wire::{ErrorCode, KafkaString};

use super::failed;

/// The SCRAM mechanism that a key names.
pub(super) fn mechanism(key: &str) -> Option<ScramMechanism> {
    match key.parse() {
        Ok(Mechanism::Scram(mechanism)) => Some(mechanism),
        _ => None,
    }
}

/// `--describe`.
pub(super) async fn describe(
    admin: &Admin,
    users: &[String],
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let users: Vec<KafkaString> = users.iter().map(|user| user.as_str().into()).collect();
    let described = admin.describe_user_scram_credentials(&users).await;
    for (user, credentials) in described.map_err(|error| failed(arguments, &error))? {
        match credentials {
            Ok(credentials) => {
                let credential = |(mechanism, iterations): &(ScramMechanism, i32)| {
                    format!("{mechanism}=iterations={iterations}")
                };
                let credentials: Vec<String> = credentials.iter().map(credential).collect();
                let credentials = credentials.join(", ");
                writeln!(
                    console.out(),
                    "SCRAM credential configs for user-principal '{user}' are {credentials}"
                )?;
            }
            Err(error) if error.code() == ErrorCode::ResourceNotFound => {}
            Err(error) => writeln!(
                console.out(),
                "Error retrieving SCRAM credential configs for user-principal '{user}': ExecutionException: {}",
                exception_text(&error)
            )?,
        }
    }
    Ok(())
}

/// `--alter`.
pub(super) async fn alter(
    admin: &Admin,
    user: &str,
    added: &ClientProperties,
    deleted: &[&str],
    arguments: &Arguments,
) -> Result<(), Stop> {
    let deletions = deleted.iter().filter_map(|key| mechanism(key)).map(ScramCredentialChange::Delete);
    let mut changes: Vec<_> = deletions.map(|change| (KafkaString::from(user), change)).collect();
    for (key, value) in added {
        let Some(mechanism) = mechanism(key) else { continue };
        let (iterations, password) = credential(mechanism, value).map_err(Stop::Message)?;
        let change = ScramCredentialChange::Set {
            mechanism,
            password: password.into(),
            salt: [random_bytes(), random_bytes()].concat(),
            iterations,
        };
        changes.push((user.into(), change));
    }
    let results = admin.alter_user_scram_credentials(&changes).await;
    results.into_values().try_for_each(|result| result.map_err(|error| failed(arguments, &error)))
}

/// Parses `iterations=8192,password=secret`; the iterations may be left out.
fn credential(mechanism: ScramMechanism, text: &str) -> Result<(i32, &str), String> {
    // Do not print the text in the error, since it may contain the password.
    let invalid =
        || format!("Invalid credential property {mechanism}: expected [iterations=N,]password=PASSWORD");
    let (iterations, rest) = match text.strip_prefix("iterations=") {
        None => (None, text),
        Some(rest) => {
            let (number, rest) = rest.split_once(',').ok_or_else(invalid)?;
            (Some(number.parse::<i32>().map_err(|_| invalid())?), rest)
        }
    };
    let password = rest.strip_prefix("password=").ok_or_else(invalid)?;
    let minimum = ScramMechanism::ITERATIONS_MIN;
    let iterations = iterations.filter(|number| *number != -1).unwrap_or(minimum);
    if iterations < minimum {
        return Err(format!(
            "Iterations {iterations} is less than the minimum {minimum} required for {mechanism}"
        ));
    }
    Ok((iterations, password))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iterations_may_precede_the_password() {
        let read = |text| credential(ScramMechanism::Sha256, text);
        assert_eq!(read("password=a,b=c"), Ok((4096, "a,b=c")));
        assert_eq!(read("iterations=8192,password=a"), Ok((8192, "a")));
        assert_eq!(read("iterations=-1,password="), Ok((4096, "")));
        let few = "Iterations 1 is less than the minimum 4096 required for SCRAM-SHA-256";
        assert_eq!(read("iterations=1,password=a"), Err(few.to_owned()));
        for wrong in ["secret", "iterations=8192", "iterations=x,password=secret", "iterations=1,secret"] {
            let error = read(wrong).unwrap_err();
            assert!(error.starts_with("Invalid credential property") && !error.contains("secret"), "{error}");
        }
    }
}
