//! `completion`: prints scripts that complete command lines in a shell. They ask the binary for the proposals, so that
//! they always match its version.

use ottla_cli_frame::{Arguments, Console, Operand, Run, Stop, Syntax, Tool};

use crate::completion::COMPLETE;
use crate::tools::all_tools;

pub(crate) const TOOL: Tool = Tool {
    name: "completion",
    script: None,
    summary: "Print a shell completion script for bash, zsh or fish.",
    description: "Prints a shell completion script for the tools and options of ottla and for Kafka's scripts.",
    syntax: Syntax::Operands {
        operands: &[Operand { choices: &["bash", "zsh", "fish"], ..Operand::required("SHELL") }],
        options: &[],
        examples: &[
            (
                "source <(ottla completion bash)",
                "Enable completion in the current bash session. Add the line to ~/.bashrc to make it permanent.",
            ),
            (
                "source <(ottla completion zsh)",
                "Enable completion in the current zsh session. Add the line to ~/.zshrc, after compinit, to make it \
                 permanent.",
            ),
            (
                "ottla completion fish > ~/.config/fish/completions/ottla.fish",
                "Enable completion permanently in fish.",
            ),
        ],
    },
    run: Run::Plain(run),
};

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let script = match arguments.words()[0].as_str() {
        "bash" => include_str!("ottla.bash"),
        "zsh" => include_str!("ottla.zsh"),
        _ => include_str!("ottla.fish"),
    };
    let scripts: Vec<String> = all_tools().filter_map(|tool| Some(format!("{}.sh", tool.script?))).collect();
    Ok(write!(
        console.out(),
        "{}",
        script.replace("@COMPLETE@", COMPLETE).replace("@SCRIPTS@", &scripts.join(" "))
    )?)
}
