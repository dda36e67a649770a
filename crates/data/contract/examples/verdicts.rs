//! Gives verdicts on cases from standard input, for `judges/conformance/python/contracts`.
//!
//! Each line is a JSON object with `type`, `schema`, `references` (objects with `name` and `schema`) and `payloads` in base64. The answer is
//! one line: a string if the schema is refused, or else a list with null or the violation for each payload. Without `schema` the schema is
//! inferred from the payloads. With the argument `--speed` the answer is the MB that are checked in a second of CPU time, on Linux.

use std::hint::black_box;

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_contract::{Contract, Inference, OtherFields};
use ottla_schema::{Comments, Json, Referenced, SchemaType};

fn main() -> anyhow::Result<()> {
    let is_timed = std::env::args().any(|argument| argument == "--speed");
    for line in std::io::stdin().lines() {
        let case = Json::parse(&line?, Comments::Refused)?;
        let payloads =
            list(&case, "payloads").map(|payload| STANDARD.decode(payload.as_str().unwrap_or_default()));
        let payloads = payloads.collect::<Result<Vec<_>, _>>()?;
        let answer = match compile(&case, &payloads) {
            Err(error) => Json::String(error.to_string()),
            Ok(contract) if is_timed => Json::Number(format!("{:.0}", speed(&contract, &payloads)?)),
            Ok(contract) => {
                let verdict = |payload: &Vec<u8>| {
                    contract
                        .check(payload)
                        .err()
                        .map_or(Json::Null, |violation| Json::String(violation.to_string()))
                };
                Json::Array(payloads.iter().map(verdict).collect())
            }
        };
        println!("{answer}");
    }
    Ok(())
}

fn compile(case: &Json, payloads: &[Vec<u8>]) -> anyhow::Result<Contract> {
    let Ok(schema) = text(case, "schema") else {
        let mut inference = Inference::default();
        payloads.iter().try_for_each(|payload| inference.add(payload))?;
        let schema = inference.schema(OtherFields::Refused).to_string();
        ottla_schema::Schema::parse(SchemaType::Json, &schema, &[])?;
        return Ok(Contract::compile(SchemaType::Json, &schema, &[])?);
    };
    let mut references = Vec::new();
    for reference in list(case, "references") {
        let name = text(reference, "name")?.to_owned();
        references.push(Referenced {
            place: (name.clone(), 1),
            name,
            text: text(reference, "schema")?.to_owned(),
        });
    }
    let kind = SchemaType::of(text(case, "type")?).context("the type is unknown")?;
    Ok(Contract::compile(kind, schema, &references)?)
}

fn speed(contract: &Contract, payloads: &[Vec<u8>]) -> anyhow::Result<f64> {
    let (start, mut bytes) = (cpu_seconds()?, 0);
    while cpu_seconds()? - start < 0.5 {
        for payload in payloads.iter().cycle().take(20_000) {
            contract.check(black_box(payload))?;
            bytes += payload.len();
        }
    }
    Ok(bytes as f64 / 1e6 / (cpu_seconds()? - start))
}

fn cpu_seconds() -> anyhow::Result<f64> {
    let statistics = std::fs::read_to_string("/proc/self/schedstat")?;
    Ok(statistics.split(' ').next().unwrap_or_default().parse::<f64>()? / 1e9)
}

fn text<'a>(json: &'a Json, key: &str) -> anyhow::Result<&'a str> {
    json.get(key).and_then(Json::as_str).with_context(|| format!("'{key}' is missing"))
}

fn list<'a>(json: &'a Json, key: &str) -> impl Iterator<Item = &'a Json> {
    json.get(key).and_then(Json::as_array).into_iter().flatten()
}
