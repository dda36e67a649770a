//! New copies of tables: the writer fills a fresh table, and the target puts it in the place of the old one.

use std::collections::BTreeMap;

use ottla_connect_core::{CopyRoute, Destination, TaskError, TroubleKind};
use ottla_connect_data::{SinkRecord, Value};
use ottla_debezium::envelope::member;

use super::change::{self, Action, Change, DOCUMENT_ID, Field};
use super::column::{Column, Table, Type};
use super::convert::{Conversion, Flaw};
use super::writer::{Refusal, Writer};

/// Stands behind the name of a table in that of its fresh one.
pub(crate) const FRESH: &str = "__ottla_new";

/// The types that a hint can name. A document's field gets them if its values differ in their types.
const HINTS: [(&str, Type); 2] = [("double", Type::Float64), (TEXT_HINT, Type::Text)];
pub(super) const TEXT_HINT: &str = "text";

pub(super) fn hint_line(column: &str, hint: &str) -> String {
    format!("{}\n", serde_json::json!([column, hint]))
}

pub(super) fn fresh_name(table: &str) -> String {
    format!("{table}{FRESH}")
}

impl Writer {
    pub(super) fn route(&self, record: &SinkRecord) -> CopyRoute {
        self.routes.get(&record.original.0).copied().unwrap_or_default()
    }

    /// Why the table, which was described, cannot be replaced by a copy from this record's topic.
    pub(super) fn obstacle(&mut self, name: &str, record: &SinkRecord) -> Option<String> {
        let system = self.target.abilities().name;
        let is_shared = self.is_shared(name, record);
        match self.target.replacing().map(|target| target.owner(name)) {
            None => Some(format!("the sink cannot replace tables in {system}")),
            Some(_) if is_shared => Some(format!("{name} may contain rows from other topics")),
            Some(owner) if owner.as_deref() != Some(&*record.original.0) || !self.settings.creates => {
                Some(format!("{name} is not a table that the sink has created for this topic alone"))
            }
            Some(_) => None,
        }
    }

    pub(super) fn is_shared(&self, name: &str, record: &SinkRecord) -> bool {
        record.record.topic != record.original.0
            || self.target.is_shared(name)
            || self.target.routes_by_value()
    }

    /// Whether the sink can get a new table in the place of this one.
    pub(super) fn is_replaceable(&mut self, name: &str, record: &SinkRecord) -> bool {
        self.route(record).can_ask && self.obstacle(name, record).is_none()
    }

    /// See [`TableCopies::begin`](ottla_connect_core::TableCopies::begin).
    pub(super) async fn begin_copy(
        &mut self,
        first: &SinkRecord,
        hints: &str,
    ) -> Result<Destination, Refusal> {
        let [name] = &self.target.route(first)?[..] else {
            return Ok(Destination::InPlace(
                "its records are routed to several tables, or to none".to_owned(),
            ));
        };
        let mut change = change::read(&self.settings, first)?;
        self.target.adapt(name, first, &mut change)?;
        let has_row = matches!(change.action, Action::Write | Action::Update);
        let Some(described) = self.target.describe(name).await? else {
            self.forget(name);
            if has_row && self.settings.creates {
                let table = self.hinted(self.rules(&[]).new_table(name, &change)?, hints, &change);
                self.create(&table, first).await?;
            }
            return Ok(Destination::New);
        };
        if let Some(obstacle) = self.obstacle(name, first) {
            let has_key = change.is_keyed || !described.key.is_empty();
            return Ok(if has_key { Destination::InPlace(obstacle) } else { Destination::Nowhere(obstacle) });
        }
        let fresh = fresh_name(name);
        let table = match has_row {
            true => self.hinted(self.rules(&[]).new_table(&fresh, &change)?, hints, &change),
            false => Table { name: fresh.clone(), ..described },
        };
        self.discard_copy(name).await?;
        self.create(&table, first).await?;
        self.warnings.end_incidents(format!("*:{fresh}"));
        Ok(Destination::Fresh(name.clone()))
    }

    /// Adds a change for the fresh table, and for the old one if that feeds views.
    pub(super) async fn add_during_copy(
        &mut self,
        name: &str,
        record: &SinkRecord,
        change: Change<'_>,
    ) -> Result<(), Refusal> {
        let operation = member(&record.record.value.value, "op").and_then(Value::as_str);
        let is_insert = operation == Some("c") || change.is_keyed && matches!(operation, Some("u" | "d"));
        let feeds_views = match self.target.replacing().filter(|_| is_insert) {
            Some(target) => target.feeds_views(name).await?,
            None => false,
        };
        let for_views = feeds_views.then(|| change.clone());
        self.add_change(&fresh_name(name), record, change).await?;

        // The old table may be unable to hold the row, of which the swap warns.
        if let Some(change) = for_views
            && let Err(Refusal::Task(error)) = Box::pin(self.add_change(name, record, change)).await
        {
            return Err(error.into());
        }
        Ok(())
    }

    pub(super) async fn swap_copy(&mut self, name: &str) -> Result<bool, TaskError> {
        let Some(target) = self.target.replacing() else { return Ok(false) };
        if target.feeds_views(name).await? {
            let text = format!(
                "a new snapshot has replaced {name}, whose materialized views have not seen the rows of the snapshot: if the table had missed changes, rebuild the views"
            );
            self.warnings.incident(format!("{name}:views"), text);
        }

        let is_swapped = target.swap(name, &fresh_name(name)).await?;
        [name, &fresh_name(name)].into_iter().for_each(|name| self.forget(name));
        self.swapped.insert(name.to_owned());
        self.warnings.end_incidents(format!("*:{name}"));
        Ok(is_swapped)
    }

    pub(super) async fn discard_copy(&mut self, name: &str) -> Result<(), TaskError> {
        let fresh = fresh_name(name);
        self.forget(&fresh);
        match self.target.replacing() {
            Some(target) => target.discard(&fresh).await,
            None => Ok(()),
        }
    }

    fn forget(&mut self, name: &str) {
        self.tables.remove(name);
        self.swapped.remove(name);
        self.lanes.values_mut().for_each(|lane| _ = lane.positions.remove(name));
    }

    /// Creates a table, which is the sink's own if a new copy can replace it one day.
    pub(super) async fn create(&mut self, table: &Table, record: &SinkRecord) -> Result<(), TaskError> {
        let is_own =
            table.name.ends_with(FRESH) || self.route(record).can_ask && !self.is_shared(&table.name, record);
        match self.target.replacing().filter(|_| is_own) {
            Some(target) => target.create_own(table, &record.original.0).await,
            None => self.target.create(table).await,
        }
    }

    /// The table with the types that earlier copies have found necessary. Each hint is a line.
    fn hinted(&self, mut table: Table, hints: &str, first: &Change<'_>) -> Table {
        let read = |line| serde_json::from_str::<(String, String)>(line).ok();
        let hints: BTreeMap<_, _> = hints.lines().filter_map(read).collect();
        for (name, hint) in hints {
            let Some((_, kind)) = HINTS.into_iter().find(|(known, _)| *known == hint) else { continue };
            let kind = self.target.stored_type(kind);
            match table.place(&name) {
                Some(place) => table.columns[place].kind = kind,
                None if is_document(first) => table.columns.push(Column::new(name, kind)),
                // The source has dropped the column.
                None => {}
            }
        }
        table
    }

    /// The trouble if columns cannot hold values of this event that those of a new table would.
    pub(super) fn outgrown(
        &mut self,
        name: &str,
        record: &SinkRecord,
        change: &Change<'_>,
    ) -> Option<TroubleKind> {
        let (layout, rules) = (&self.tables.get(name)?.layout, self.rules(&[]));
        let (mut columns, mut hints) = (Vec::new(), String::new());
        for field in change.row.iter().chain(&change.key).filter(|field| !field.value.is_null()) {
            let place = layout.place(rules.target, &rules.target.column_name(&field.name));
            let (Some(column), Some(wanted)) =
                (place.map(|place| &layout.table.columns[place]), rules.column(field))
            else {
                continue;
            };
            let mut conversion = Conversion {
                target: rules.target,
                is_exact: self.settings.is_exact,
                is_event: true,
                flaw: None,
            };
            let fits = conversion.cell(field.schema, &field.value, column).is_ok()
                && conversion.flaw != Some(Flaw::Rounded);
            let hint = match field.schema {
                Some(_) if fits || wanted.kind.to_string() == column.kind.to_string() => continue,
                Some(_) => None,
                None if !is_document(change) || fits && !changes_kind(column, field) => continue,
                None if matches!(column.kind, Type::Text | Type::Json) => continue,
                None if column.kind != Type::Float64
                    && is_number(&column.kind)
                    && wanted.kind == Type::Float64 =>
                {
                    Some(HINTS[0].0)
                }
                None => Some(TEXT_HINT),
            };
            hints.extend(hint.map(|hint| hint_line(&column.name, hint)));
            columns.extend((!columns.contains(&column.name)).then(|| column.name.clone()));
        }
        let cause = format!("the source has values of a different type for {}", columns.join(", "));
        (!columns.is_empty() && self.is_replaceable(name, record))
            .then_some(TroubleKind::Outgrown { cause, hints })
    }

    /// Whether a field of a document has a value that its column would take as one of another kind, as `01234` becomes 1234.
    pub(super) fn changes_kinds(&self, name: &str, change: &Change<'_>) -> bool {
        let (layout, target) = (&self.tables[name].layout, &*self.target);
        let changes = |field: &Field<'_>| {
            let place = layout.place(target, &target.column_name(&field.name));
            place.is_some_and(|place| changes_kind(&layout.table.columns[place], field))
        };
        is_document(change) && change.row.iter().chain(&change.key).any(changes)
    }
}

pub(super) fn is_document(change: &Change<'_>) -> bool {
    change.is_event && change.key.first().is_some_and(|field| field.name == DOCUMENT_ID)
}

const fn is_number(kind: &Type) -> bool {
    matches!(kind, Type::Integer { .. } | Type::Decimal { .. } | Type::Float32 | Type::Float64)
}

fn changes_kind(column: &Column, field: &Field<'_>) -> bool {
    match &*field.value {
        Value::Null => false,
        Value::Boolean(_) => is_number(&column.kind),
        Value::String(_) => is_number(&column.kind) || column.kind == Type::Boolean,
        _ => column.kind == Type::Boolean,
    }
}
