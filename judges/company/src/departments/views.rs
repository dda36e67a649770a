//! Materialized views. They equal their own queries, unless their topics have lost records, which a view may keep.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Department;
use crate::firm::Firm;
use crate::model::{PERSON_IN_ANSWER, Record, Times, compare_sums};
use crate::verdict::Finding;

pub(super) const DEPARTMENT: Department =
    Department { open: |firm| create(firm, "", ""), ..Department::new("views", check) };

/// Each view has the columns `name` and `n`.
pub(super) const VIEWS: [(&str, &str); 3] = [
    ("shop_totals", "select shop as name, sum(amount) as n from orders group by 1"),
    ("best_shops", "select * from shop_totals order by n desc, name limit 3"),
    (
        "paid",
        "select p.mail || c.n as name, p.id as n from payments p join (select city, count(*) as n from payments group by 1) c using (city)",
    ),
];

/// Earlier releases have no views.
fn create(firm: &Firm, or_replace: &str, options: &str) -> anyhow::Result<()> {
    if firm.main.site.has_teams {
        let statements = VIEWS.map(|(name, query)| {
            format!("create {or_replace} materialized view {name} {options} as {query} with no data")
        });
        firm.main.run(&format!("ottla query '{}'", statements.join("; ")))?;
    }
    Ok(())
}

/// Follows the receipt of an erasure that has left out a view, since that would lose rows. Returns whether it has.
pub(super) fn follow_receipt(firm: &Firm, receipt: &str) -> anyhow::Result<bool> {
    let is_advised = receipt.contains("CREATE OR REPLACE MATERIALIZED VIEW");
    if is_advised {
        create(firm, "or replace", "with (discard_history = true)")?;
        firm.main
            .run("ottla query 'refresh materialized view best_shops; refresh materialized view paid'")?;
    }
    Ok(is_advised)
}

fn check(firm: &mut Firm) -> anyhow::Result<Vec<Finding>> {
    if !firm.main.site.has_teams {
        return Ok(Vec::new());
    }
    let part = |(index, (name, query)): (usize, &(&str, &str))| {
        format!(
            "select {index} as v, true as kept, * from {name} union all select {index}, false, * from ({query}) q"
        )
    };
    let question = VIEWS.iter().enumerate().map(part).collect::<Vec<_>>().join(" union all ");
    let answer = firm.main.show(&format!("ottla query --format jsonl '{question}'"))?;
    let all: Vec<Value> = answer.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let rows = |view: usize, is_kept: bool| {
        let own = all.iter().filter(|row| row["v"] == view && row["kept"] == is_kept);
        let number = |n: &Value| n.as_u64().or_else(|| n.as_str()?.parse().ok());
        let mut rows: Vec<_> = own
            .map(|row| (row["name"].as_str().unwrap_or_default().to_owned(), number(&row["n"]).unwrap_or(0)))
            .collect();
        rows.sort();
        rows
    };
    let times = |record: &Record| match record.stored() {
        Times::Never if !record.is_forgotten => Times::AtMostOnce,
        times => times,
    };
    let (model, mut findings) = (&firm.model, Vec::new());
    let amounts = model
        .of("orders")
        .filter(|record| !record.is_forgotten)
        .map(|record| (record.shop(), record.amount(), times(record)));
    findings.extend(compare_sums(VIEWS[0].0, &BTreeMap::from_iter(rows(0, true)), amounts));
    let ids: Vec<u64> = rows(2, true).into_iter().map(|(_, id)| id).collect();
    findings.extend(model.compare(
        VIEWS[2].0,
        &ids,
        model.of("payments").map(|record| (record, times(record))),
    ));
    for (view, topic) in ["orders", "", "payments"].into_iter().enumerate() {
        if rows(view, true) != rows(view, false) && model.of(topic).all(|record| !record.is_deleted) {
            findings.push(Finding::lag("view differs from its query", VIEWS[view].0));
        }
    }
    findings.extend(model.names_forgotten(&answer).then(|| Finding::wrong(PERSON_IN_ANSWER, "a view")));
    Ok(findings)
}
