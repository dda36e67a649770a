//! Reads a secret without showing it.

use std::io::{self, BufRead as _};

use anyhow::Context as _;
use ottla_cli_frame::random::random_bytes;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_gateway::webhook::{Place, Proof, Settings};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use super::options::{SECRET_ENV, SECRET_FILE};

/// The webhook's secret: from the place that the command line names, from the user, or from standard input. None if the webhook needs
/// none.
pub(super) fn secret(
    arguments: &Arguments,
    settings: &Settings,
    console: &mut Console<'_>,
) -> Result<Option<Place>, Stop> {
    if settings.proof == Proof::Unsigned {
        return Ok(None);
    }
    match (arguments.value(&SECRET_FILE)?, arguments.value(&SECRET_ENV)?) {
        (Some(_), Some(_)) => {
            Err(Stop::Usage("--secret-file and --secret-env cannot be used together.".to_owned()))
        }
        (Some(path), None) if !path.starts_with('/') => {
            Err(Stop::Usage("--secret-file is read by the nodes, so its path must begin with /.".to_owned()))
        }
        (Some(path), None) => Ok(Some(Place::File(path.to_owned()))),
        (None, Some(name)) => Ok(Some(Place::Variable(name.to_owned()))),
        (None, None) => ask(settings, console).map(|secret| Some(Place::Here(secret))),
    }
}

fn ask(settings: &Settings, console: &mut Console<'_>) -> Result<String, Stop> {
    let is_chosen = settings.preset.is_none_or(|preset| preset.is_secret_chosen);
    let is_terminal = console.terminals().input;
    if is_terminal {
        let what = settings.preset.map_or("the secret that the sender uses", |preset| preset.secret);
        let or_new = if is_chosen { "; leave empty to generate one" } else { "" };
        write!(console.err()?, "Secret ({what}{or_new}): ")?;
        console.err()?.flush()?;
    }
    let secret = read_line(is_terminal, console).context("the secret cannot be read")?;
    if is_terminal {
        writeln!(console.err()?)?;
    }
    if let Proof::Signature(scheme) = &settings.proof
        && scheme.key.key(&secret).is_none()
    {
        return Err(Stop::Message(
            "The secret is invalid: it must be base64, with or without the prefix whsec_.".to_owned(),
        ));
    }
    if settings.proof == Proof::Basic && !secret.is_empty() && !secret.contains(':') {
        return Err(Stop::Message("The secret must be USER:PASSWORD.".to_owned()));
    }
    match secret.is_empty() {
        false => Ok(secret),
        true if is_terminal && is_chosen && settings.proof != Proof::Basic => {
            let secret = random_text();
            writeln!(console.out(), "The new secret is {secret}")?;
            Ok(secret)
        }
        true => Err(Stop::Message(
            "The secret is missing: type it, or pass it by standard input, --secret-file or --secret-env."
                .to_owned(),
        )),
    }
}

/// 128 random bits as text.
pub(crate) fn random_text() -> String {
    random_bytes().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Reads a line. At a terminal it is not shown.
fn read_line(is_terminal: bool, console: &mut Console<'_>) -> io::Result<String> {
    let mut line = String::new();
    let mut input = console.take_input();
    if !is_terminal {
        input.read_line(&mut line)?;
        return Ok(line.trim_start_matches('\u{feff}').trim().to_owned());
    }
    let terminal = io::stdin();
    let before = tcgetattr(&terminal)?;
    let mut hidden = before.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    tcsetattr(&terminal, OptionalActions::Flush, &hidden)?;
    let read = input.read_line(&mut line);
    tcsetattr(&terminal, OptionalActions::Flush, &before)?;
    read.map(|_| line.trim().to_owned())
}
