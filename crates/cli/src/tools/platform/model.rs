//! `model`: fetches an embedding model into a folder, for SQL servers without a network.

use anyhow::Context as _;
use ottla_cli_frame::{Arguments, Console, Operand, OptionSpec, Run, Stop, Syntax, Tool};
use ottla_sql_server::server::fetch_model;

const REVISION: OptionSpec =
    OptionSpec::value("revision", "REVISION", "The branch, tag or commit to download. Defaults to main.");

pub(crate) const TOOL: Tool = Tool {
    name: "model",
    script: None,
    summary: "Download an embedding model for use on offline servers.",
    description: "Downloads a sentence-transformers model from huggingface.co into DIR, verifies its files, and prints \
        the CREATE MODEL statement for it. An interrupted download resumes where it stopped. Set the environment \
        variable HF_ENDPOINT to use a mirror, HF_TOKEN for an access token, or HTTPS_PROXY for a proxy.",
    syntax: Syntax::Operands {
        operands: &[
            Operand { choices: &["fetch"], ..Operand::required("COMMAND") },
            Operand::required("NAME"),
            Operand::required("DIR"),
        ],
        options: &[REVISION],
        examples: &[(
            "ottla model fetch sentence-transformers/all-MiniLM-L6-v2 /srv/models/minilm",
            "Download a model. Afterwards, copy the directory to the same path on each server.",
        )],
    },
    run: Run::Plain(run),
};

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let (name, folder) = (&arguments.words()[1], &arguments.words()[2]);
    let folder =
        std::path::absolute(folder).with_context(|| format!("'{folder}' is not a valid directory path"))?;
    let mut report = |file: &str, bytes: u64| {
        // The download is worth more than its report.
        let _ = writeln!(console.err_alone(), "Fetching {file}, {} KiB", bytes.div_ceil(1024));
    };
    let fetched =
        fetch_model(name, arguments.value(&REVISION)?, &folder, &mut report).map_err(anyhow::Error::msg)?;
    writeln!(console.err()?, "{} has {name} at the revision {}.", folder.display(), fetched.revision)?;
    let folder = folder.to_string_lossy().replace('\'', "''");
    let fingerprint = fetched.fingerprint;
    writeln!(
        console.out(),
        "CREATE MODEL embedder WITH (PROVIDER='local', MODEL='{folder}', FINGERPRINT='{fingerprint}');"
    )?;
    Ok(())
}
