//! Exports each recipe from a single node, and applies it to three secured ones.

use std::fs;

use anyhow::{Context, ensure};
use ottla_rival::files::renew;

use super::page::Step;
use super::team::on_three_nodes;
use super::{PATIENCE, RECIPES, Terminal, ensure_free_ports, steps_of};
use crate::process::execute;
use crate::report::Report;
use crate::scenarios::Scenario;
use crate::scenarios::operating::tell;
use crate::scenarios::test_server::path_with_ottla;
use crate::test_bed::TestBed;

pub(in crate::scenarios) const SCENARIO: Scenario = Scenario {
    name: "deployed-recipes",
    about: "each recipe is exported from one node and applied to three secured ones, where it gives the same results",
    is_of_our_tools: true,
    run,
};

pub(in crate::scenarios) const RANDOM_SETS: Scenario = Scenario {
    name: "deployments",
    about: "100 random sets of objects are exported, applied to three secured nodes with kills, applied again and pruned",
    is_of_our_tools: true,
    // The story has 20 sets, so that a slice of one story fits into a shard.
    run: |bed, report| {
        let arguments =
            |part: u64| [part, bed.seed.unwrap_or(1)].map(|number| number.to_string().into()).to_vec();
        let mut parts = (0..bed.pick(5, 1)).filter(|_| bed.is_next_in_slice());
        parts.try_for_each(|part| tell(bed, report, "deployments", || Ok(arguments(part))))
    },
};

pub(in crate::scenarios) const CHANGES: Scenario = Scenario {
    name: "deployment-changes",
    about: "later changes to a deployed folder lose no data, show no secrets and converge, also for a team's member",
    is_of_our_tools: true,
    run: |bed, report| tell(bed, report, "deployment_changes", || Ok(Vec::new())),
};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples");

/// The secrets to which the exports refer.
const SECRETS: &str = r#"
export OTTLA_SECRET_ARCHIVE_AWS_ACCESS_KEY_ID="$AWS_ACCESS_KEY_ID" OTTLA_SECRET_ARCHIVE_AWS_SECRET_ACCESS_KEY="$AWS_SECRET_ACCESS_KEY"
export OTTLA_SECRET_SHOP_DATABASE_PASSWORD=secret OTTLA_SECRET_SHOP_SINK_PASSWORD=secret
export XDG_CONFIG_HOME="$PWD/config"
"#;

const CREATE_PROFILE: &str = "
ottla profile create production --command-config ottla-data-3/admin.properties
ottla profile use production
";

/// The end offsets of the topics with definitions, and of all topics with results.
const END_OFFSETS: &str = "ottla get-offsets | grep -E '^([^_c]|connect-configs|.*_command_topic)'";

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    ensure_free_ports()?;

    let path = path_with_ottla(&bed.pair.ottla, &bed.work().join("bin"))?;
    let chosen = RECIPES.iter().filter(|(name, ..)| bed.only.as_ref().is_none_or(|only| name.contains(only)));
    for &(name, setup, patience) in chosen {
        report.check(name, || {
            let dir = bed.work().join("nodes").join(name);
            let [laptop, production] = ["laptop", "production"].map(|site| Terminal {
                dir: dir.join(site),
                path: path.clone(),
                patience,
            });

            renew(&laptop.dir)?;
            let servers = setup(bed, &laptop.dir)?;
            export(&laptop, name)?;
            drop(servers);

            renew(&production.dir)?;
            let _servers = setup(bed, &production.dir)?;
            on_three_nodes(&production, || deploy(&production, name))
        });
    }

    report.check("the example of the demo has its objects", || {
        let laptop = Terminal { dir: bed.work().join("nodes/demo"), path, patience: PATIENCE };
        renew(&laptop.dir)?;
        let _node = laptop.start_node("ottla")?;
        shell(&laptop, &format!("ottla demo; ottla diff {EXAMPLES}/demo")).map(drop)
    });
    Ok(())
}

fn shell(terminal: &Terminal, script: &str) -> anyhow::Result<String> {
    Ok(execute(terminal.shell(&format!("{SECRETS}{script}")), "", terminal.patience)?.ok()?.stdout)
}

fn export(laptop: &Terminal, name: &str) -> anyhow::Result<()> {
    let steps = steps_of(name)?;
    let _node = laptop.start_node(&steps[0].command)?;
    steps[1..].iter().try_for_each(|step| laptop.run(step))?;

    shell(laptop, &format!("ottla export {name}")).map(drop)
}

fn deploy(production: &Terminal, name: &str) -> anyhow::Result<()> {
    let steps = steps_of(name)?;
    let (preparations, steps): (Vec<_>, Vec<_>) =
        steps[1..].iter().partition(|step| step.command.starts_with("psql"));
    preparations.into_iter().try_for_each(|step| production.run(step))?;

    let apply = format!("ottla apply ../laptop/{name}");
    shell(production, CREATE_PROFILE)?;
    shell(production, &apply)?;
    for step in steps.into_iter().filter_map(without_definitions) {
        production.run(&Step { command: format!("{SECRETS}{}", step.command), ..step })?;
    }

    let before = shell(production, END_OFFSETS)?;
    let printed = shell(production, &apply)?;
    ensure!(printed.ends_with("No changes.\n"), "the second apply prints\n{printed}");
    let after = shell(production, &format!("sleep 3; {END_OFFSETS}"))?;
    ensure!(before == after, "the second apply has moved the end offsets from\n{before}to\n{after}");

    shell(production, &format!("ottla export {name}; diff -r ../laptop/{name} {name}"))?;
    ensure!(fs::read_dir(production.dir.join(name))?.count() > 2, "the export is empty");
    shell(production, &format!("ottla diff {EXAMPLES}/{name}"))
        .context("the example differs from the recipe")?;
    Ok(())
}

/// What is left of a step once `apply` has created its objects.
fn without_definitions(step: &Step) -> Option<Step> {
    let Step { place, command, result } = step;
    if !command.contains("CREATE ") && !command.contains(" create ") {
        return Some(Step { place: *place, command: command.clone(), result: result.clone() });
    }

    // A query may follow the definition, whose tag is the first line of the result.
    let (_, rows) = result.as_ref()?.split_once('\n')?;
    let (_, query) = command.rsplit_once(';')?;
    Some(Step { place: *place, command: format!("ottla query \"{query}"), result: Some(rows.to_owned()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_recipe_keeps_its_results_and_has_an_example() {
        for (name, ..) in RECIPES {
            let steps = steps_of(name).unwrap();
            let left: Vec<Step> = steps.iter().filter_map(without_definitions).collect();
            let results = |steps: &[Step]| steps.iter().filter(|step| step.result.is_some()).count();

            assert!(left.len() < steps.len() && results(&left) == results(&steps), "{name}");
            assert!(fs::exists(format!("{EXAMPLES}/{name}/ottla.yaml")).unwrap(), "{name}");
        }
    }
}
