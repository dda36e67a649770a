//! The question before a tool changes a cluster.

use anyhow::{Context, anyhow};

use super::{Arguments, Console, OptionSpec, Stop};

pub const YES: OptionSpec = OptionSpec::flag("yes", "Do not ask for confirmation.").short('y');

/// Asks the user, unless the command line has `--yes`.
pub fn confirm(arguments: &Arguments, console: &mut Console<'_>, question: &str) -> Result<(), Stop> {
    if arguments.has(&YES) {
        return Ok(());
    }
    write!(console.out(), "{question} (y/n) ")?;
    console.flush()?;
    let mut answer = String::new();
    console.take_input().read_line(&mut answer).context("cannot read the answer")?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        "" => {
            Err(anyhow!("nothing has changed, because there was no confirmation; use --yes in scripts")
                .into())
        }
        _ => Err(anyhow!("nothing has changed").into()),
    }
}
