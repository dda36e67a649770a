//! `man`: writes the manual pages, for packages.

use std::fs;
use std::path::Path;

use anyhow::Context;
use ottla_cli_frame::{Arguments, Console, Operand, Run, Stop, Syntax, Tool};

use crate::man::man_pages;

pub(crate) const TOOL: Tool = Tool {
    name: "man",
    script: None,
    summary: "Write the man pages to a directory.",
    description: "Writes the man pages for ottla and its tools to DIR, and creates the directory if necessary.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("DIR")],
        options: &[],
        examples: &[(
            "ottla man ~/.local/share/man/man1",
            "Install the pages for the current user, so that man ottla-topics works.",
        )],
    },
    run: Run::Plain(run),
};

fn run(arguments: &Arguments, _: &mut Console<'_>) -> Result<(), Stop> {
    let directory = Path::new(&arguments.words()[0]);
    fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))?;
    for page in man_pages() {
        let path = directory.join(page.file);
        fs::write(&path, page.text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::ffi::{OsStr, OsString};

    use super::*;

    #[test]
    fn writes_a_page_for_each_tool() {
        let directory = tempfile::tempdir().unwrap();
        let man = directory.path().join("share/man/man1");
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let arguments = [OsString::from("man"), man.clone().into()];
        let code = crate::run(OsStr::new("ottla"), arguments, &mut Console::new(&mut out, &mut err));
        assert_eq!(code, std::process::ExitCode::SUCCESS);
        assert_eq!((out, err), (Vec::new(), Vec::new()));
        assert_eq!(fs::read_dir(&man).unwrap().count(), crate::tools::all_tools().count() + 1);
        assert!(fs::read_to_string(man.join("ottla-topics.1")).unwrap().contains(".SH OPTIONS"));
    }
}
