//! `acls`: lists, adds and removes ACLs, as Kafka's `AclCommand` does.

mod options;
pub(crate) mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead;

use anyhow::Context;
use ottla_cli_frame::java::exception_text;
use ottla_cli_frame::{
    Arguments, Console, JSON, Run, Stop, Syntax, Tool, admin_client_of_either, write_json,
};
use ottla_client::Admin;
use ottla_security::{AccessFilter, AccessRule, Principal};

use self::options::{
    ADD, ALL, BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, COMMAND_CONFIG, FORCE, PRINCIPAL, REMOVE,
};
use self::rules::{Entry, Resource};

pub static TOOL: Tool = Tool {
    name: "acls",
    script: Some("kafka-acls"),
    summary: "List, add and remove ACLs.",
    description: "This tool helps to manage acls on kafka.",
    syntax: Syntax::Options(ALL),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

/// The ACL entries of each resource.
type ByResource = BTreeMap<Resource, BTreeSet<Entry>>;

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    options::check(arguments)?;
    let servers = arguments.value(&BOOTSTRAP_SERVER)?;
    let controllers = arguments.value(&BOOTSTRAP_CONTROLLER)?;
    let admin = admin_client_of_either(arguments.value(&COMMAND_CONFIG)?, servers, controllers)?;
    arguments.find_node(admin.client().config()).await?;
    let done = if arguments.has(&ADD) {
        add(&admin, arguments, console).await
    } else if arguments.has(&REMOVE) {
        remove(&admin, arguments, console).await
    } else {
        list(&admin, arguments, console).await
    };
    match done {
        // Kafka's tool prints this to standard output.
        Err(Stop::Message(message)) => {
            writeln!(console.out(), "Error while executing ACL command: {message}")?;
            Err(Stop::Status(1))
        }
        done => done,
    }
}

async fn add(admin: &Admin, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut groups = BTreeSet::new();
    for (resource, entries) in rules::to_add(arguments)? {
        let existing = found(admin, &resource.filter()).await?;
        let mut rules = BTreeSet::new();
        for entry in &entries {
            let Some(rule) = resource.rule(entry) else { continue };
            if existing.contains(&rule) {
                writeln!(console.out(), "Acl (pattern={resource}, entry={entry}) already exists.")?;
            } else {
                rules.insert(rule);
            }
        }
        if rules.is_empty() {
            continue;
        }
        let added = lines(rules.iter().map(Entry::of));
        writeln!(console.out(), "Adding ACLs for resource `{resource}`: \n {added}\n")?;
        for result in admin.create_acls(&rules).await.into_values() {
            result.map_err(|error| Stop::Message(exception_text(&error)))?;
        }
        groups.extend(
            rules.into_iter().map(|rule| rule.principal).filter(|principal| principal.starts_with("Group:")),
        );
    }
    for group in groups {
        let nobody = AccessRule::membership(&Principal::anonymous(), &Principal::anonymous());
        let members = AccessFilter { resource_name: Some(group.clone()), principal: None, ..nobody.into() };
        if found(admin, &members).await?.is_empty() {
            writeln!(
                console.err()?,
                "Warning: the cluster has no stored members of {group}. The ACL applies only to users who are in that \
                 group through LDAP or a token; see ottla team."
            )?;
        }
    }
    Ok(())
}

async fn remove(admin: &Admin, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut input = console.take_input();
    for (resource, entries) in rules::to_remove(arguments)? {
        let question = match entries.is_empty() {
            true => {
                format!("Are you sure you want to delete all ACLs for resource filter `{resource}`? (y/n)")
            }
            false => format!(
                "Are you sure you want to remove ACLs: \n {}\n from resource filter `{resource}`? (y/n)",
                lines(entries.iter().cloned())
            ),
        };
        if !arguments.has(&FORCE) && !is_confirmed(console, &mut input, &question)? {
            continue;
        }
        let filters: Vec<AccessFilter> = match entries.is_empty() {
            true => vec![resource.filter()],
            false => entries.iter().map(|entry| entry.filter(&resource)).collect(),
        };
        let results =
            admin.delete_acls(&filters).await.map_err(|error| Stop::Message(exception_text(&error)))?;
        for result in results {
            result.map_err(|error| Stop::Message(exception_text(&error)))?;
        }
    }
    Ok(())
}

async fn list(admin: &Admin, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let resources = rules::resources(arguments)?;
    let mut found_rules = BTreeSet::new();
    if resources.is_empty() {
        found_rules = found(admin, &AccessFilter::default()).await?;
    }
    for resource in &resources {
        found_rules.extend(found(admin, &resource.filter()).await?);
    }
    let principals = rules::principals(arguments, &PRINCIPAL)?;
    if arguments.has(&JSON) {
        let is_meant = |rule: &&AccessRule| {
            principals.is_empty() || principals.iter().any(|principal| rule.principal == principal.as_str())
        };
        return Ok(write_json(
            console,
            &found_rules.iter().filter(is_meant).map(AccessRule::to_json).collect(),
        )?);
    }
    if principals.is_empty() {
        return Ok(write(console, &by_resource(&found_rules, |_| true))?);
    }
    for principal in principals {
        writeln!(console.out(), "ACLs for principal `{principal}`")?;
        write(console, &by_resource(&found_rules, |rule| rule.principal == principal.as_str()))?;
    }
    Ok(())
}

async fn found(admin: &Admin, filter: &AccessFilter) -> Result<BTreeSet<AccessRule>, Stop> {
    admin.describe_acls(filter).await.map_err(|error| Stop::Message(exception_text(&error)))
}

fn by_resource(rules: &BTreeSet<AccessRule>, is_shown: impl Fn(&AccessRule) -> bool) -> ByResource {
    let mut by_resource = ByResource::new();
    for rule in rules.iter().filter(|rule| is_shown(rule)) {
        by_resource.entry(Resource::of(rule)).or_default().insert(Entry::of(rule));
    }
    by_resource
}

fn write(console: &mut Console<'_>, by_resource: &ByResource) -> std::io::Result<()> {
    for (resource, entries) in by_resource {
        let entries = lines(entries.iter().cloned());
        writeln!(console.out(), "Current ACLs for resource `{resource}`:\n{entries}\n")?;
    }
    Ok(())
}

fn lines(entries: impl Iterator<Item = Entry>) -> String {
    entries.map(|entry| format!("\t{entry}")).collect::<Vec<_>>().join("\n")
}

/// Asks and waits for the answer.
fn is_confirmed(console: &mut Console<'_>, input: &mut dyn BufRead, question: &str) -> Result<bool, Stop> {
    writeln!(console.out(), "{question}")?;
    console.flush()?;
    let mut answer = String::new();
    input.read_line(&mut answer).context("cannot read the answer")?;
    Ok(answer.trim_end_matches(['\r', '\n']).eq_ignore_ascii_case("y"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_listed_by_resource() {
        let rule = |name: &str, operation| AccessRule {
            resource_type: ottla_security::ResourceType::Topic,
            pattern_type: ottla_security::PatternType::Literal,
            resource_name: name.into(),
            principal: "User:alice".into(),
            host: "*".into(),
            operation,
            permission: ottla_security::Permission::Allow,
        };
        use ottla_security::AclOperation::{Read, Write};
        let rules = BTreeSet::from([rule("a", Read), rule("a", Write), rule("b", Read)]);
        let (mut out, mut err) = (Vec::new(), Vec::new());
        write(&mut Console::new(&mut out, &mut err), &by_resource(&rules, |_| true)).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "Current ACLs for resource `ResourcePattern(resourceType=TOPIC, name=a, patternType=LITERAL)`:\n\
             \t(principal=User:alice, host=*, operation=READ, permissionType=ALLOW)\n\
             \t(principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW)\n\n\
             Current ACLs for resource `ResourcePattern(resourceType=TOPIC, name=b, patternType=LITERAL)`:\n\
             \t(principal=User:alice, host=*, operation=READ, permissionType=ALLOW)\n\n"
        );
    }
}
