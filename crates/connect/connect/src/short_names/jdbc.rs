//! What `jdbc` stands for.

/// See [`Connector::defaults`](crate::java::catalog::Connector::defaults).
pub(crate) const DEFAULTS: &[(&str, &str)] = &[
    // The sink creates its tables from the schemas of records.
    ("key.converter", "org.apache.kafka.connect.json.JsonConverter"),
    ("key.converter.schemas.enable", "true"),
    ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
    ("value.converter.schemas.enable", "true"),
    ("schema.evolution", "basic"),
    // Otherwise the rows of an emptied table stay in its copy.
    ("truncate.enabled", "true"),
];
