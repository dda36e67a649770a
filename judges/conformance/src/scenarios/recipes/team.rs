//! Runs the recipes as an ordinary member of a team on three secured nodes, and then deletes that member.

use std::fs;
use std::net::TcpStream;

use anyhow::Context;
use ottla_rival::Server;
use ottla_rival::files::renew;
use regex::Regex;

use super::page::{self, Step};
use super::{RECIPES, Terminal, ensure_free_ports, steps_of};
use crate::process::{execute, until_within};
use crate::report::Report;
use crate::scenarios::Scenario;
use crate::scenarios::test_server::path_with_ottla;
use crate::test_bed::TestBed;

pub(in crate::scenarios) const SCENARIO: Scenario = Scenario {
    name: "team-recipes",
    about: "a member of a team completes the recipes on three secured nodes, and their jobs outlive that member",
    is_of_our_tools: true,
    run,
};

const START: &str =
    "ottla tls certificates; exec ottla --secure certificates --nodes 3 --override ottla.audit.enable=true";

const CREATE_TEAM: &str = r#"
cp ottla-data-3/admin.properties .
ottla team create shop --prefix shop. --user author --user colleague
ottla acls --add --allow-principal Group:shop --operation All --group _confluent-ksql-default_model_SHOP_ --resource-pattern-type prefixed
for user in author colleague; do
  ottla configs --alter --user $user --add-config "SCRAM-SHA-512=[password=$(cat ottla-data-3/admin.password)]"
  sed "s/\"admin\"/\"$user\"/" admin.properties > $user.properties
done
for port in 9092 9094 9096; do
  until command ottla topics --list --bootstrap-server 127.0.0.1:$port --command-config colleague.properties; do sleep 0.2; done
done
"#;

/// Jobs check the permissions of their owners every few seconds, so one that depends on its author has stopped after the pause.
const DELETE_AUTHOR: &str = "
ottla team remove shop --user author
ottla configs --alter --user author --delete-config SCRAM-SHA-512
sleep 12
";

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    ensure_free_ports()?;

    let path = path_with_ottla(&bed.pair.ottla, &bed.work().join("bin"))?;
    let chosen = RECIPES.iter().filter(|(name, ..)| bed.only.as_ref().is_none_or(|only| name.contains(only)));
    for &(name, setup, patience) in chosen {
        report.check(name, || {
            let terminal =
                Terminal { dir: bed.work().join("nodes").join(name), path: path.clone(), patience };
            renew(&terminal.dir)?;
            let _servers = setup(bed, &terminal.dir)?;

            on_three_nodes(&terminal, || follow_recipe(&terminal, name))
        });
    }
    Ok(())
}

/// Starts three secured nodes for the time of `work`.
pub(super) fn on_three_nodes(
    terminal: &Terminal,
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let log = terminal.dir.join("node.log");
    let cluster = Server::start(terminal.shell(START), 9092, &log)?;
    until_within(terminal.patience, || Ok(fs::read_to_string(&log)?.contains("ready in")))?;
    let result = work();

    // The nodes end after the process that has started them.
    drop(cluster);
    until_within(terminal.patience, || {
        Ok((9092..=9097).all(|port| TcpStream::connect(("localhost", port)).is_err()))
    })?;
    result
}

fn follow_recipe(terminal: &Terminal, name: &str) -> anyhow::Result<()> {
    let administer = |script| execute(terminal.shell(&as_user("admin", script)), "", terminal.patience)?.ok();
    let follow = |user, steps: &[Step]| {
        steps.iter().try_for_each(|step| {
            terminal.run(&Step {
                place: step.place,
                command: as_user(user, &with_prefix(&step.command)?),
                result: step.result.clone(),
            })
        })
    };

    administer(CREATE_TEAM)?;
    follow("author", &steps_of(name)?[1..])?;
    administer(DELETE_AUTHOR)?;
    follow("colleague", &later_steps(name)?[1..])?;

    let events = administer("ottla consume _ottla_audit")?.stdout;
    let denials = Vec::from_iter(events.lines().filter(|event| event.contains(r#""message":"denied""#)));
    anyhow::ensure!(
        denials.is_empty(),
        "nothing was refused, but the audit log has denials:\n{}",
        denials.join("\n")
    );
    Ok(())
}

/// Gives each `ottla` of a script the user's login, and its jobs the team.
fn as_user(user: &str, script: &str) -> String {
    format!(
        r#"ottla() {{
  case $1 in query | connector | pipeline) set -- "$@" --team shop ;; esac
  command ottla "$@" --command-config {user}.properties
}}
{script}"#
    )
}

/// Moves the topics, views and models of a command into the team's prefix.
fn with_prefix(command: &str) -> anyhow::Result<String> {
    let names = Regex::new(concat!(
        r"((?:SOURCE|VIEW|ALERT|ON|FROM|produce|create) |[(=/])",
        r"(payments|bursts|fraud|stock_moves|page_views|pages|positions|trucks|logs|mails|meanings)\b"
    ))?;

    Ok(names.replace_all(command, "${1}shop.$2").replace("minilm", "shop_minilm"))
}

/// What shows that the jobs of a recipe still run.
fn later_steps(name: &str) -> anyhow::Result<Vec<Step>> {
    let mut sections = include_str!("later.md").split("\n## ");
    let section = sections.find(|section| section.starts_with(name)).context("later.md lacks the recipe")?;

    page::blocks(&format!("```sh\nottla\n```\n{section}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_keep_their_names() {
        assert_eq!(
            with_prefix("SELECT count(*) AS payments FROM session(payments, at)").unwrap(),
            "SELECT count(*) AS payments FROM session(shop.payments, at)"
        );
    }

    #[test]
    fn each_recipe_has_later_steps() {
        for (name, ..) in RECIPES {
            assert!(later_steps(name).unwrap().len() > 2, "{name}");
        }
    }
}
