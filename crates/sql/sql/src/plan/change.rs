//! Changes of streams and tables: `ALTER … ADD COLUMN` and `CREATE OR REPLACE`.

use std::collections::BTreeSet;

use super::{Catalogue, Plan, Source, Step};
use crate::formats::{Column, Layout};
use crate::parser::ast::{Alter, Name};
use crate::parser::{Result, StatementError};

/// The source with the new columns after its others.
pub fn alter(catalogue: &Catalogue, alter: &Alter) -> Result<Source> {
    let mut source = catalogue.source(&alter.name)?.as_ref().clone();
    let (name, kind) = (&source.name, source.kind.name());
    let error = |at, message: String| Err(StatementError::new(at, message));
    if source.kind != alter.kind {
        return error(alter.name.at, format!("{name} is a {kind}: use ALTER {kind}"));
    }
    if source.is_source {
        return error(
            alter.name.at,
            format!("{name} was declared as SOURCE {kind}, which ALTER cannot change"),
        );
    }
    if catalogue.maker(name).is_some() {
        let message = format!(
            "the columns of {name} are defined by its query: use CREATE OR REPLACE {kind} {name} AS SELECT …"
        );
        return error(alter.name.at, message);
    }
    let all = source.key.columns.iter().chain(&source.value.columns);
    let mut taken: BTreeSet<String> = all.map(|column| column.name.clone()).collect();
    for (column, sql_type) in &alter.columns {
        if !taken.insert(column.text.clone()) {
            return error(column.at, format!("{name} already has a column {}", column.text));
        }
        source.value.columns.push(Column::new(&column.text, catalogue.resolved(sql_type, column.at)?));
    }
    super::with::check(source.value.format, &source.value.columns, "value", alter.name.at)?;
    Ok(source)
}

/// Refuses a replacement that could not read the existing records. Columns may only be added after the others.
pub fn check_replacement(old: &Source, new: &Source, name: &Name) -> Result<()> {
    let stays = |old: &[Column], new: &[Column]| new.starts_with(old);
    let what = match () {
        () if old.is_source || new.is_source => "a SOURCE cannot be replaced; DROP it first",
        () if old.kind != new.kind => "a STREAM cannot become a TABLE, or a TABLE a STREAM",
        () if old.topic != new.topic => "KAFKA_TOPIC must stay the same",
        () if old.key != (Layout { excess: old.key.excess, ..new.key.clone() }) => {
            "the key columns and KEY_FORMAT must stay the same"
        }
        () if old.value.format != new.value.format => "VALUE_FORMAT must stay the same",
        () if old.window != new.window => "the windows must stay the same",
        () if !stays(&old.value.columns, &new.value.columns) => {
            "its columns must stay in the same order, with new ones after them"
        }
        () => return Ok(()),
    };
    Err(StatementError::new(name.at, format!("{} cannot be replaced: {what}", name.text)))
}

/// Refuses a replacement that cannot use the state of the old query, since it has other steps. Filters and columns may differ.
pub fn check_upgrade(old: &Plan, new: &Plan, name: &Name) -> Result<()> {
    if steps(old) == steps(new) {
        return Ok(());
    }
    let message = format!(
        "{} cannot be replaced: only WHERE and the columns of its query can change, not its sources, joins, groups or windows; \
         DROP it first",
        name.text
    );
    Err(StatementError::new(name.at, message))
}

/// The steps and sources on which the state of a query depends.
fn steps(plan: &Plan) -> (Vec<String>, Vec<&str>) {
    let step = |node: &super::Node| match &node.step {
        Step::Run(operator) if operator.is_stateless() => None,
        Step::Run(operator) => Some(format!("{operator:?}")),
        Step::Repartition(number) => Some(format!("{:?}", plan.repartitions[*number].key)),
    };
    let inputs = plan.inputs.iter().map(|input| input.source.name.as_str());
    (plan.nodes.iter().filter_map(step).collect(), inputs.collect())
}
