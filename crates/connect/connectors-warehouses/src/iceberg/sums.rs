//! Checksums, for which the table's files are read one by one.

use std::collections::{BTreeSet, HashMap};
use std::io;

use ottla_connect_core::{KEY_RANGES, KEY_TEXT_MAX, RowSum, Sum, Sums, TaskError, Work};
use xxhash_rust::xxh3::xxh3_64;

use super::index::hash;
use super::manifest::{DATA, DELETES, file};
use super::reader::{Extract, unreadable};
use super::remote::Remote;
use super::scalar::Scalar;
use super::schema::Field;
use super::target::Iceberg;
use super::upserts::{delete_fields, table_file};
use crate::tables::{Compared, Hashing, Row};

/// The sum of a row, whose first `key` values name it.
fn row_sum(values: &[Scalar<'_>], key: usize, buffer: &mut Vec<u8>) -> RowSum {
    let text = |value: &Scalar<'_>| match value {
        Scalar::Null => String::new(),
        Scalar::Boolean(value) => value.to_string(),
        Scalar::Integer(number) => number.to_string(),
        Scalar::Float(number) => number.to_string(),
        Scalar::Decimal(digits) => digits.to_string(),
        Scalar::Bytes(bytes) => String::from_utf8_lossy(&bytes[..bytes.len().min(KEY_TEXT_MAX)]).into_owned(),
        Scalar::Uuid(bytes) => String::from_utf8_lossy(bytes).into_owned(),
    };
    let name = format!("({})", values[..key].iter().map(text).collect::<Vec<_>>().join(","));
    let name: String = name.chars().take(KEY_TEXT_MAX).collect();
    let sum = Sum { rows: 1, hashes: hash(values[key..].iter().copied(), buffer) as u64 };
    RowSum { range: xxh3_64(name.as_bytes()) as u32 % KEY_RANGES, key: name, sum }
}

fn places(compared: &Compared) -> impl Iterator<Item = usize> {
    compared.key.iter().chain(&compared.places).copied()
}

fn fields(remote: &Remote, compared: &Compared) -> Result<Vec<Field>, TaskError> {
    let all = &remote.metadata.schema().fields;
    let field =
        |place: usize| all.iter().find(|field| field.name == compared.table.columns[place].name).cloned();
    let fields = places(compared).map(field).collect::<Option<_>>();
    fields.ok_or_else(|| TaskError::retriable(format!("{} was altered during the verification", remote.name)))
}

/// Reads a file on a thread that may take long.
async fn read<T: Send + 'static>(
    (extract, path): (Extract, &str),
    mut state: T,
    mut visit: impl FnMut(&mut T, &[Scalar<'_>]) + Send + 'static,
) -> Result<T, TaskError> {
    let reading = tokio::task::spawn_blocking(move || {
        let read = extract.read(|values| {
            visit(&mut state, values);
            Ok(())
        });
        read.map(|()| state)
    });
    reading.await.map_err(io::Error::from).flatten().map_err(|error| unreadable(path, &error))
}

async fn stored(
    mut remote: Remote,
    compared: &Compared,
    ranges: Option<&BTreeSet<u32>>,
) -> Result<Vec<RowSum>, TaskError> {
    let Some(head) = remote.head()? else { return Ok(Vec::new()) };
    let (fields, scratch) = (fields(&remote, compared)?, remote.settings.scratch.clone());
    let (mut files, mut has_others) = (Vec::new(), false);
    for manifest in remote.manifests(&head).await? {
        let reading = remote.read_manifest(&manifest, |entry| {
            let (described, content) = (entry.file(), entry.file().long(file::CONTENT).unwrap_or(DATA));
            has_others |= content > DELETES || !described.text(file::FORMAT).eq_ignore_ascii_case("parquet");
            files.push((content, table_file(manifest.spec(), described)));
            Ok(())
        });
        reading.await?;
    }
    if has_others {
        let cause = "has equality deletes, or files that are not Parquet: compact it first";
        return Err(TaskError::retriable(format!("{} {cause}", remote.name)));
    }
    let data = || files.iter().filter(|(content, _)| *content == DATA).map(|(_, file)| file);
    // A bit for each row of each data file.
    let mut deleted: HashMap<_, _> = data()
        .map(|file| (file.path.clone().into_bytes(), vec![0_u8; file.rows.div_ceil(8) as usize]))
        .collect();
    for (_, file) in files.iter().filter(|(content, _)| *content == DELETES) {
        let extract =
            Extract::fetch(&mut remote.storage, &scratch, (&file.path, file.bytes), &delete_fields()).await?;
        deleted = read((extract, &file.path), deleted, |deleted, values| {
            if let [Scalar::Bytes(path), Scalar::Integer(row)] = values
                && let Some(bits) = deleted.get_mut(*path).and_then(|bits| bits.get_mut(*row as usize / 8))
            {
                *bits |= 1 << (row & 7);
            }
        })
        .await?;
    }
    let (mut found, key) = ((Sums::<u32>::new(), Vec::new(), ranges.cloned()), compared.key.len());
    for file in data() {
        remote.renew_credentials().await?;
        let extract =
            Extract::fetch(&mut remote.storage, &scratch, (&file.path, file.bytes), &fields).await?;
        let (bits, mut number, mut buffer) =
            (deleted.remove(file.path.as_bytes()).unwrap_or_default(), 0, Vec::new());
        found = read((extract, &file.path), found, move |(sums, rows, ranges), values| {
            if bits.get(number / 8).is_none_or(|bits| bits >> (number & 7) & 1 == 0) {
                let row = row_sum(values, key, &mut buffer);
                match ranges {
                    Some(ranges) => rows.extend(ranges.contains(&row.range).then_some(row)),
                    None => sums.entry(row.range).or_default().add(row.sum),
                }
            }
            number += 1;
        })
        .await?;
    }
    Ok(found
        .0
        .into_iter()
        .map(|(range, sum)| RowSum { range, sum, key: String::new() })
        .chain(found.1)
        .collect())
}

impl Hashing for Iceberg {
    fn of_rows<'a>(&'a mut self, compared: &'a Compared, rows: &'a [Row]) -> Work<'a, Vec<RowSum>> {
        Box::pin(async move {
            let (fields, mut buffer) =
                (fields(self.table(&compared.table.name)?.remote(), compared)?, Vec::new());
            let sum = |row: &Row| {
                let values = places(compared)
                    .zip(&fields)
                    .map(|(place, field)| Scalar::of(&field.kind, &row.cells[place]));
                let values = values.collect::<Result<Vec<_>, _>>().map_err(TaskError::Stop)?;
                Ok(row_sum(&values, compared.key.len(), &mut buffer))
            };
            rows.iter().map(sum).collect()
        })
    }

    fn of_table<'a>(
        &'a mut self,
        compared: &'a Compared,
        ranges: Option<&'a BTreeSet<u32>>,
    ) -> Work<'a, Vec<RowSum>> {
        Box::pin(async move { stored(self.existing(&compared.table.name).await?, compared, ranges).await })
    }

    fn reads_nested(&self) -> bool {
        false
    }
}
