//! Formats responses of the server as text.

use ottla_schema::Json;
use ottla_sql::types::SqlType;
use serde_json::Value;

use super::table::{fit, line, table};
use super::times::{show_times, shown_type};

/// The width of a column in the result of a query, whose rows are not known yet. Longer values are not cut.
const COLUMN_WIDTH: usize = 24;

fn cell(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Formats the result of a statement that was sent to `/ksql`.
pub(super) fn text(entity: &Value, width: usize) -> String {
    let list = |field: &str, columns: &[(&str, &str)]| list(&entity[field], columns, width);
    match entity["@type"].as_str().unwrap_or_default() {
        "currentStatus" => command_status(entity),
        "warning_entity" => format!("{}\n", cell(&entity["message"])),
        "streams" => list("streams", SOURCES),
        "tables" => list("tables", SOURCES),
        "kafka_topics" => topics(entity, width),
        "queries" => format!("{}{}", list("queries", QUERIES), query_errors(entity)),
        "function_names" => list("functions", &[("Function", "name"), ("Type", "type")]),
        "variables" => list("variables", &[("Variable", "name"), ("Value", "value")]),
        "assert_topic" | "assert_schema" | "assert_source" => "The assertion holds.\n".to_owned(),
        "properties" => list("properties", &[("Property", "name"), ("Value", "value")]),
        "models" => list(
            "models",
            &[("Model", "name"), ("Provider", "provider"), ("Name there", "model"), ("URL", "url")],
        ),
        "model" => model(entity, width),
        "type_list" => types(entity, width),
        "describe_function" => function(entity, width),
        "sourceDescription" => source(&entity["sourceDescription"], width),
        "source_descriptions" => {
            let sources = entity["sourceDescriptions"].as_array().into_iter().flatten();
            sources.map(|description| source(description, width)).collect::<Vec<_>>().join("\n")
        }
        "queryDescription" => query(&entity["queryDescription"]),
        "connector_info" => format!("Created connector {}\n", cell(&entity["info"]["name"])),
        "drop_connector" => format!("Dropped connector {}\n", cell(&entity["connectorName"])),
        "connector_list" => list(
            "connectors",
            &[("Connector", "name"), ("Type", "type"), ("Class", "className"), ("State", "state")],
        ),
        "connector_plugins_list" => {
            list("connectorsPlugins", &[("Class", "className"), ("Type", "type"), ("Version", "version")])
        }
        "connector_description" => connector(entity, width),
        _ => format!("{entity}\n"),
    }
}

/// The steps of a query. One that runs also has an owner, and may have an error.
fn query(description: &Value) -> String {
    let mut text = format!("{}\n", cell(&description["executionPlan"]));
    let error = &description["queryErrors"][0]["errorMessage"];
    for (title, value) in [("Owner", &description["owner"]), ("Does not run", error)] {
        text.extend(value.as_str().map(|value| format!("{title}: {value}\n")));
    }
    text
}

fn command_status(entity: &Value) -> String {
    format!("{}\n{}", cell(&entity["commandStatus"]["message"]), warnings(entity))
}

fn warnings(entity: &Value) -> String {
    let warnings = entity["warnings"].as_array().into_iter().flatten();
    warnings.map(|warning| format!("Warning: {}\n", cell(&warning["message"]))).collect()
}

/// A table of objects. Each column has a title and a field.
fn list(items: &Value, columns: &[(&str, &str)], width: usize) -> String {
    let mut rows = vec![columns.iter().map(|(title, _)| (*title).to_owned()).collect::<Vec<_>>()];
    for item in items.as_array().into_iter().flatten() {
        rows.push(columns.iter().map(|(_, key)| cell(&item[*key])).collect());
    }
    table(&rows, width)
}

fn topics(entity: &Value, width: usize) -> String {
    let mut rows = vec![["Topic", "Partitions", "Replicas"].map(str::to_owned).to_vec()];
    for topic in entity["topics"].as_array().into_iter().flatten() {
        let replicas = topic["replicaInfo"].as_array().cloned().unwrap_or_default();
        let count = replicas.first().map_or_else(|| "0".to_owned(), cell);
        rows.push(vec![cell(&topic["name"]), replicas.len().to_string(), count]);
    }
    table(&rows, width)
}

fn query_errors(entity: &Value) -> String {
    let mut text = String::new();
    for query in entity["queries"].as_array().into_iter().flatten() {
        for (field, what) in [("error", "does not run"), ("lastProblem", "last skipped")] {
            if let Some(message) = query[field].as_str() {
                text.push_str(&format!("{} {what}: {message}\n", cell(&query["id"])));
            }
        }
        if let Some(late) = query["lateRecords"].as_u64().filter(|late| *late > 0) {
            let id = cell(&query["id"]);
            text.push_str(&format!(
                "{id} skipped late rows: {late}; a longer GRACE PERIOD would include them\n"
            ));
        }
    }
    text
}

fn types(entity: &Value, width: usize) -> String {
    let mut rows = vec![["Type", "Schema"].map(str::to_owned).to_vec()];
    let types = entity["types"].as_object().into_iter().flatten();
    rows.extend(types.map(|(name, sql_type)| vec![name.clone(), schema(sql_type)]));
    table(&rows, width)
}

fn connector(entity: &Value, width: usize) -> String {
    let (status, class) = (&entity["status"], cell(&entity["connectorClass"]));
    let (name, state) = (cell(&status["name"]), cell(&status["connector"]["state"]));
    let tasks = list(&status["tasks"], &[("Task", "id"), ("State", "state"), ("Worker", "worker_id")], width);
    let mut text = format!("{name}: {class}, {state}\n{tasks}");
    for topic in entity["topics"].as_array().into_iter().flatten() {
        text.push_str(&format!("Topic: {}\n", cell(topic)));
    }
    for part in status["tasks"].as_array().into_iter().flatten().chain([&status["connector"]]) {
        text.extend(part["trace"].as_str().map(|trace| format!("Does not run: {}\n", trace.trim_end())));
    }
    text
}

fn model(entity: &Value, width: usize) -> String {
    let properties = list(&entity["properties"], &[("Property", "name"), ("Value", "value")], width);
    let tokens = entity["tokensToday"].as_u64();
    let tokens = tokens.map_or_else(String::new, |tokens| format!("Tokens today: {tokens}\n"));
    let error = entity["error"].as_str();
    let error = error.map_or_else(String::new, |error| format!("Does not respond: {error}\n"));
    format!("{}\n{properties}{tokens}{error}{}", cell(&entity["name"]), warnings(entity))
}

fn function(entity: &Value, width: usize) -> String {
    let mut variants = vec![["Arguments", "Result"].map(str::to_owned).to_vec()];
    for variant in entity["functions"].as_array().into_iter().flatten() {
        let types = variant["argumentTypes"].as_array().into_iter().flatten();
        let types = types.map(cell).collect::<Vec<_>>().join(", ");
        variants.push(vec![types, cell(&variant["returnType"])]);
    }
    let variants = table(&variants, width);
    let has_examples = entity["examples"].as_array().is_some_and(|examples| !examples.is_empty());
    let examples = match has_examples {
        true => list(&entity["examples"], &[("Example", "expression"), ("Value", "value")], width),
        false => String::new(),
    };
    format!("{}: {}\n{variants}{examples}", cell(&entity["name"]), cell(&entity["description"]))
}

const QUERIES: &[(&str, &str)] =
    &[("Query", "id"), ("State", "state"), ("Skipped", "skippedRecords"), ("Statement", "queryString")];

const SOURCES: &[(&str, &str)] = &[
    ("Name", "name"),
    ("Topic", "topic"),
    ("Key format", "keyFormat"),
    ("Value format", "valueFormat"),
    ("Windowed", "isWindowed"),
];

fn schema(schema: &Value) -> String {
    let name = cell(&schema["type"]);
    match name.as_str() {
        "ARRAY" => format!("ARRAY<{}>", self::schema(&schema["memberSchema"])),
        "MAP" => format!("MAP<STRING, {}>", self::schema(&schema["memberSchema"])),
        "DECIMAL" if schema["parameters"]["scale"].is_number() => {
            let parameters = &schema["parameters"];
            format!("DECIMAL({}, {})", parameters["precision"], parameters["scale"])
        }
        "STRUCT" => {
            let fields = schema["fields"].as_array().into_iter().flatten();
            let fields =
                fields.map(|field| format!("{} {}", cell(&field["name"]), self::schema(&field["schema"])));
            format!("STRUCT<{}>", fields.collect::<Vec<_>>().join(", "))
        }
        _ => name,
    }
}

fn source(source: &Value, width: usize) -> String {
    let mut rows = vec![["Column", "Type"].map(str::to_owned).to_vec()];
    for field in source["fields"].as_array().into_iter().flatten() {
        let role = match (field["type"].as_str(), source["type"].as_str()) {
            (Some("KEY"), Some("TABLE")) => " (primary key)",
            (Some("KEY"), _) => " (key)",
            (Some("HEADER"), _) => " (header)",
            _ => "",
        };
        rows.push(vec![cell(&field["name"]), format!("{}{role}", schema(&field["schema"]))]);
    }
    let (name, kind, topic) = (cell(&source["name"]), cell(&source["type"]), cell(&source["topic"]));
    let formats = format!("{} keys, {} values", cell(&source["keyFormat"]), cell(&source["valueFormat"]));
    format!("{name}: {kind} over topic {topic}, {formats}\n{}", table(&rows, width))
}

/// Formats the result of a query. Its first line has the names of the columns.
pub(super) struct Rows {
    /// The width of the terminal.
    window: usize,
    widths: Vec<usize>,
    types: Vec<SqlType>,
}

impl Rows {
    pub(super) const fn new(window: usize) -> Self {
        Self { window, widths: Vec::new(), types: Vec::new() }
    }

    /// Formats a line of the response. Large numbers keep all digits, and line ends in texts become `\n` and `\r`.
    pub(super) fn text(&mut self, value: &Json) -> String {
        let one_line = |text: &str| text.replace('\n', "\\n").replace('\r', "\\r");
        let cell = |value: &Json| value.as_str().map_or_else(|| value.to_string(), one_line);
        if let Some(names) = value.get("columnNames").and_then(Json::as_array) {
            let names: Vec<String> = names.iter().map(cell).collect();
            self.widths = names.iter().map(|name| name.chars().count().max(COLUMN_WIDTH)).collect();
            fit(&mut self.widths, self.window);
            let rule: Vec<String> = self.widths.iter().map(|width| "-".repeat(*width)).collect();
            let types = value.get("columnTypes").and_then(Json::as_array).unwrap_or_default();
            self.types = names.iter().zip(types).map(|(name, text)| shown_type(name, &cell(text))).collect();
            return format!(
                "{}{}{}",
                query_warnings(value),
                line(&names, &self.widths),
                line(&rule, &self.widths)
            );
        }
        let mut values = value.as_array().unwrap_or_default().to_vec();
        for (value, sql_type) in values.iter_mut().zip(&self.types) {
            show_times(value, sql_type);
        }
        let cells: Vec<String> = values.iter().map(cell).collect();
        if cells.is_empty() { query_warnings(value) } else { line(&cells, &self.widths) }
    }
}

/// The warnings in a line of a query's response, each on a line.
pub(super) fn query_warnings(value: &Json) -> String {
    let warnings = value.get("warnings").and_then(Json::as_array).unwrap_or_default().iter();
    let warnings = warnings.filter_map(|warning| warning.get("message")?.as_str());
    warnings.map(|message| format!("Warning: {message}\n")).collect()
}

#[cfg(test)]
mod tests {
    use ottla_schema::Comments;

    use super::*;

    #[test]
    fn long_values_are_whole() {
        let mut rows = Rows::new(20);
        let mut text = |line: &str| rows.text(&Json::parse(line, Comments::Refused).unwrap());
        text(r#"{"columnNames":["URL","TEXT"]}"#);
        let row = text(r#"["https://shop.example/products/1234","a\nb"]"#);
        assert_eq!(row, "https://shop.example/products/1234  a\\nb\n");
    }

    #[test]
    fn times_are_shown_as_times() {
        for (name, sql_type, value, expected) in [
            ("A", "TIMESTAMP", "1580465130120", "2020-01-31T10:05:30.120"),
            ("A", "DATE", "-1", "1969-12-31"),
            ("A", "TIME", "36330123", "10:05:30.123"),
            ("WINDOWSTART", "BIGINT", "0", "1970-01-01T00:00:00.000"),
            ("A", "BIGINT", "0", "0"),
            ("A", "DATE", "9223372036854775807", "9223372036854775807"),
            (
                "A",
                "STRUCT<`n` DECIMAL, `d` MAP<STRING, ARRAY<DATE>>>",
                r#"{"n":1,"d":{"k":[1,null]}}"#,
                r#"{"n":1,"d":{"k":["1970-01-02",null]}}"#,
            ),
        ] {
            let mut rows = Rows::new(80);
            let mut text = |line: &str| rows.text(&Json::parse(line, Comments::Refused).unwrap());
            text(&format!(r#"{{"columnNames":["{name}"],"columnTypes":["{sql_type}"]}}"#));
            assert_eq!(text(&format!("[{value}]")).trim_end(), expected);
        }
    }

    #[test]
    fn warning_between_rows() {
        let line = Json::parse(r#"{"warnings":[{"message":"skipped"}]}"#, Comments::Refused).unwrap();
        assert_eq!(Rows::new(80).text(&line), "Warning: skipped\n");
    }

    #[test]
    fn numbers_keep_all_digits() {
        let mut rows = Rows::new(80);
        let mut text = |line: &str| rows.text(&Json::parse(line, Comments::Refused).unwrap());
        text(r#"{"columnNames":["PRICE","TEXT"]}"#);
        let row = text(r#"[12345678901234567890.10,"a"]"#);
        assert_eq!(row, "12345678901234567890.10   a\n");
    }
}
