//! The objects of a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use ottla_object_stores::{Patience, Store, StoreError, StoreErrorKind, StoreSettings};
use ottla_record::crc32c;
use ottla_secrets::{Keys, SecretError, is_sealed, unseal};

use crate::BackupError;
use crate::manifest::{Manifest, Piece, Unreadable, from_object, to_object};

/// How many manifests are read ahead, and how many objects are deleted at the same time.
pub(crate) const REQUESTS_AT_ONCE: usize = 8;

/// A place in a store that has a backup, or is to get one. `Display` shows its URL.
#[derive(Debug, Clone)]
pub struct Backup {
    pub(crate) store: Store,
    pub(crate) prefix: String,
    url: String,
    is_folder: bool,
    /// Encrypt all objects but `latest`.
    keys: Option<Keys>,
}

impl fmt::Display for Backup {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.url)
    }
}

impl Backup {
    /// Sends no request yet.
    ///
    /// # Errors
    ///
    /// The store's credentials cannot be read.
    pub fn open(settings: &StoreSettings, patience: Patience) -> Result<Self, BackupError> {
        // A backup has the passwords of connectors.
        let store = Store::open_patient(settings, patience)?.private();
        Ok(Self {
            store,
            prefix: settings.prefix.clone(),
            url: settings.to_string(),
            is_folder: settings.folder_path().is_some(),
            keys: None,
        })
    }

    /// The same place for a backup that is encrypted as a whole.
    #[must_use]
    pub fn with_keys(self, keys: Option<Keys>) -> Self {
        Self { keys, ..self }
    }

    /// An object as the store gets it. Its name lacks the prefix, so that a backup can be moved.
    pub(crate) fn sealed(&self, key: &str, bytes: Bytes) -> Bytes {
        match &self.keys {
            Some(keys) => keys.seal(&key.as_bytes()[self.prefix.len()..], &bytes).into(),
            None => bytes,
        }
    }

    fn unsealed(&self, key: &str, bytes: Bytes) -> Result<Bytes, BackupError> {
        let name = &key[self.prefix.len()..];
        match (&self.keys, is_sealed(&bytes)) {
            (None, false) => Ok(bytes),
            // Else a writer to the store could put any object in.
            (Some(_), false) => Err(BackupError::Refused(format!(
                "{self}/{name} is not encrypted: omit --key-file, or start an encrypted backup at \
                 another URL"
            ))),
            (keys, true) => {
                unseal(keys.as_ref(), name.as_bytes(), &bytes).map(Bytes::from).map_err(|error| match error {
                    SecretError::Damaged => {
                        BackupError::Damaged(format!("{self}/{name} is damaged: {error}"))
                    }
                    _ => {
                        BackupError::Refused(format!("{self}/{name} cannot be read: {error}; see --key-file"))
                    }
                })
            }
        }
    }

    pub(crate) fn manifest_key(&self, run: i64) -> String {
        format!("{}runs/{run:010}", self.prefix)
    }

    pub(crate) fn chunk_key(&self, run: i64, token: i64, chunk: i32) -> String {
        format!("{}{token:016x}-{chunk:06}", self.data_directory(run))
    }

    pub(crate) fn data_directory(&self, run: i64) -> String {
        format!("{}data/{run:010}/", self.prefix)
    }

    /// The objects of all attempts at a run, with their sizes.
    pub(crate) async fn data_sizes(&self, run: i64) -> Result<BTreeMap<String, u64>, BackupError> {
        Ok(self.store.list(&self.data_directory(run)).await?.into_iter().collect())
    }

    /// Whether the chunks of these pieces are among the objects, and long enough.
    pub(crate) fn has_chunks(
        &self,
        sizes: &BTreeMap<String, u64>,
        run: i64,
        token: i64,
        pieces: &[Piece],
    ) -> bool {
        pieces.iter().all(|piece| sizes.get(&self.chunk_key(run, token, piece.chunk)) >= Some(&end_of(piece)))
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Option<Bytes>, BackupError> {
        self.get_as_stored(key).await?.map(|bytes| self.unsealed(key, bytes)).transpose()
    }

    async fn get_as_stored(&self, key: &str) -> Result<Option<Bytes>, BackupError> {
        match self.store.get(key).await {
            Err(error) if error.kind == StoreErrorKind::NotFound => Ok(None),
            other => Ok(Some(other?)),
        }
    }

    /// The keys in `runs` or `data` that belong to runs, each with its run.
    async fn keys_in(&self, directory: &str) -> Result<Vec<(i64, String)>, BackupError> {
        let prefix = format!("{}{directory}/", self.prefix);
        let numbered = |(key, _): (String, u64)| {
            let number = key.strip_prefix(&prefix)?.split('/').next().filter(|number| number.len() == 10)?;
            Some((number.parse().ok()?, key))
        };
        Ok(self.store.list(&prefix).await?.into_iter().filter_map(numbered).collect())
    }

    /// The numbers of the manifests that are there, in order.
    pub(crate) async fn listed_runs(&self) -> Result<Vec<i64>, BackupError> {
        Ok(self.keys_in("runs").await?.into_iter().map(|(run, _)| run).collect())
    }

    /// The number of the last run that has ended; 0 if there is none. Its manifest may be lost.
    pub(crate) async fn last_run_or_zero(&self) -> Result<i64, BackupError> {
        let noted = self.get_as_stored(&format!("{}latest", self.prefix)).await?;
        let noted = noted.and_then(|bytes| str::from_utf8(&bytes).ok()?.trim().parse().ok());
        let noted = noted.filter(|run| (1..i64::from(i32::MAX)).contains(run)).unwrap_or(0);
        if noted > 0
            && self.get_as_stored(&self.manifest_key(noted)).await?.is_some()
            && self.get_as_stored(&self.manifest_key(noted + 1)).await?.is_none()
        {
            return Ok(noted);
        }
        // A run may have died between its manifest and that note, and a locked bucket may keep the first note for ever.
        let mut last = self.listed_runs().await?.pop().unwrap_or(0).max(noted);
        while self.get_as_stored(&self.manifest_key(last + 1)).await?.is_some() {
            last += 1;
        }
        Ok(last)
    }

    /// The numbers of the runs that can be restored, unless they are damaged.
    ///
    /// # Errors
    ///
    /// There is none, or the store fails.
    pub async fn runs(&self) -> Result<RangeInclusive<i64>, BackupError> {
        let last = self.last_run_or_zero().await?;
        if last == 0 {
            return Err(BackupError::Refused(format!(
                "there is no backup in {self}: no backup run has completed there"
            )));
        }
        match self.manifest(last).await {
            Ok(manifest) => Ok(manifest.oldest_run()..=last),
            Err(BackupError::Damaged(_)) => {
                Ok(self.listed_runs().await?.first().copied().unwrap_or(last)..=last)
            }
            Err(error) => Err(error),
        }
    }

    /// The manifest of a run that has ended.
    ///
    /// # Errors
    ///
    /// It is missing or damaged, or the store fails.
    pub async fn manifest(&self, run: i64) -> Result<Manifest, BackupError> {
        let damaged = |how: &str| {
            BackupError::Damaged(format!("{self}/runs/{run:010}, the manifest of run {run}, is {how}"))
        };
        let bytes = self.get(&self.manifest_key(run)).await?.ok_or_else(|| damaged("missing"))?;
        match from_object::<Manifest>(&bytes) {
            Ok((manifest, rules)) if manifest.run == run => Ok(Manifest { rules, ..manifest }),
            Ok((manifest, _)) => Err(damaged(&format!("that of run {}", manifest.run))),
            Err(Unreadable::Damaged(cause)) => Err(damaged(&format!("damaged: {cause}"))),
            Err(Unreadable::Newer(version)) => Err(BackupError::Refused(format!(
                "run {run} of {self} uses format version {version}: use a later release of ottla"
            ))),
        }
    }

    /// The first of these manifests that is not damaged.
    pub(crate) async fn first_whole(
        &self,
        runs: impl Iterator<Item = i64>,
    ) -> Result<Option<Manifest>, BackupError> {
        for run in runs {
            match self.manifest(run).await {
                Err(BackupError::Damaged(_)) => {}
                other => return other.map(Some),
            }
        }
        Ok(None)
    }

    /// The manifests of these runs in order. One that does not continue the one before is an error.
    pub fn manifests(&self, runs: RangeInclusive<i64>) -> impl Stream<Item = Result<Manifest, BackupError>> {
        let mut token = None;
        stream::iter(runs).map(|run| self.manifest(run)).buffered(REQUESTS_AT_ONCE).map(move |manifest| {
            let before = std::mem::replace(&mut token, manifest.as_ref().ok().map(|manifest| manifest.token));
            let manifest = manifest?;
            if manifest.previous_token != 0 && before.is_some_and(|token| token != manifest.previous_token) {
                let run = manifest.run;
                return Err(BackupError::Damaged(format!(
                    "run {run} of {self} does not continue run {}: one of their manifests is from another backup",
                    run - 1
                )));
            }
            Ok(manifest)
        })
    }

    /// The bytes of these pieces of a run, one chunk at a time, with the next one read ahead. Each piece is checked.
    pub(crate) fn pieces<'a>(
        &'a self,
        manifest: &'a Manifest,
        is_wanted: impl FnMut(&&'a Piece) -> bool,
    ) -> impl Stream<Item = Result<(&'a Piece, Bytes), BackupError>> + 'a {
        let wanted: Vec<&Piece> = manifest.pieces.iter().filter(is_wanted).collect();
        let chunks: Vec<Vec<&Piece>> =
            wanted.chunk_by(|one, next| one.chunk == next.chunk).map(<[_]>::to_vec).collect();
        stream::iter(chunks).map(|pieces| self.read(manifest, pieces)).buffered(2).flat_map(stream::iter)
    }

    /// Reads pieces of one chunk with one request. A failure of that request stands for all of them.
    async fn read<'a>(
        &self,
        manifest: &Manifest,
        pieces: Vec<&'a Piece>,
    ) -> Vec<Result<(&'a Piece, Bytes), BackupError>> {
        let (Some(first), Some(last)) = (pieces.first(), pieces.last()) else { return Vec::new() };
        let key = self.chunk_key(manifest.run, manifest.token, first.chunk);
        let damaged = |how: &str, pieces: &[&Piece]| {
            let (name, run) = (&key[self.prefix.len()..], manifest.run);
            let what = ottla_mirror::listed(pieces.iter().map(|piece| Described(manifest, piece)));
            Err(BackupError::Damaged(format!("{self}/{name} of run {run} is {how}, which affects {what}")))
        };
        let start = u64::from(first.position.unsigned_abs());
        let end = end_of(last);
        // Only a whole object can be decrypted.
        let parts = match &self.keys {
            Some(_) => self.store.get(&key).await.map(|whole| vec![whole]),
            None => self.store.get_range(&key, start..end).await,
        };
        let bytes = match parts {
            Ok(parts) if self.keys.is_some() => match self.unsealed(&key, parts[0].clone()) {
                Ok(whole) => whole.slice(whole.len().min(start as usize)..),
                Err(BackupError::Damaged(_)) => return vec![damaged("damaged", &pieces)],
                Err(error) => return vec![Err(error)],
            },
            Ok(parts) if parts.len() == 1 => parts[0].clone(),
            Ok(parts) => parts.concat().into(),
            Err(error) if error.kind == StoreErrorKind::NotFound => return vec![damaged("missing", &pieces)],
            Err(error) if error.kind.may_pass() => return vec![Err(error.into())],
            Err(error) => match self.store.list(&key).await.as_deref() {
                Ok([(_, size), ..]) if *size < end => return vec![damaged("too short", &pieces)],
                _ => return vec![Err(error.into())],
            },
        };
        let checked = |piece: &&'a Piece| {
            let position = piece.position.abs_diff(first.position) as usize;
            match bytes.get(position..position + piece.size.unsigned_abs() as usize) {
                Some(found) if i64::from(crc32c(found)) == piece.checksum => {
                    Ok((*piece, bytes.slice_ref(found)))
                }
                _ => damaged("damaged", &[piece]),
            }
        };
        pieces.iter().map(checked).collect()
    }

    /// Makes a run count. Fails if another process has made a run with this number.
    pub(crate) async fn commit(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let key = self.manifest_key(manifest.run);
        let bytes = to_object(manifest, &manifest.rules)
            .map_err(|error| BackupError::Refused(format!("cannot write the manifest: {error}")))?;
        // Some stores ignore the condition of a write, and the answer to a write may be lost. So only reading decides.
        if self.is_still_there(manifest).await? && self.get_as_stored(&key).await?.is_none() {
            self.store.put_if_absent(&key, self.sealed(&key, bytes.clone())).await?;
        }
        match self.get(&key).await? {
            Some(found) if found == bytes => {}
            Some(_) => return Err(self.overtaken(manifest.run).await),
            None => {
                return Err(BackupError::Unavailable(format!(
                    "objects of {self} disappeared during run {}, so the run is discarded; if the \
                     store is on a network share, mount it",
                    manifest.run
                )));
            }
        }
        let noted =
            self.store.put(&format!("{}latest", self.prefix), format!("{}\n", manifest.run).into()).await;
        Ok(unless_protected(noted)?)
    }

    /// Whether a folder has the chunks of a new run and the run before. Its share may have been unmounted or mounted meanwhile.
    async fn is_still_there(&self, manifest: &Manifest) -> Result<bool, BackupError> {
        let Manifest { run, token, previous_token, .. } = *manifest;
        Ok(!self.is_folder
            || (self.has_chunks(&self.data_sizes(run).await?, run, token, &manifest.pieces)
                && (previous_token == 0 || self.get_as_stored(&self.manifest_key(run - 1)).await?.is_some())))
    }

    /// Deletes what this process has written in vain, and returns its error.
    pub(crate) async fn overtaken(&self, run: i64) -> BackupError {
        if let Ok(winner) = self.manifest(run).await {
            // The other process tries the same.
            let _ = self.delete_leftovers(&winner).await;
        }
        BackupError::Refused(format!(
            "another process has written run {run} of {self} concurrently, so this process's run is \
             discarded; make sure that only one process writes to this location"
        ))
    }

    /// Deletes the checkpoints of a run that counts, and the chunks that it does not use.
    async fn delete_leftovers(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let chunks: BTreeSet<i32> = manifest.pieces.iter().map(|piece| piece.chunk).collect();
        let used: BTreeSet<String> =
            chunks.into_iter().map(|chunk| self.chunk_key(manifest.run, manifest.token, chunk)).collect();
        let mut keys = self.store.list_unfinished(&self.data_directory(manifest.run)).await?;
        keys.extend(self.data_sizes(manifest.run).await?.into_keys());
        Ok(unless_protected(self.delete(keys.into_iter().filter(|key| !used.contains(key))).await)?)
    }

    /// Deletes the chunks of other attempts at a run that counts, and the runs that it no longer keeps.
    ///
    /// # Errors
    ///
    /// The store fails or refuses. The run counts all the same.
    pub async fn tidy(&self, manifest: &Manifest) -> Result<(), BackupError> {
        self.delete_leftovers(manifest).await?;
        // The newest of the old manifests goes last, so that the next run sees whether this one has come to the end.
        let oldest = manifest.oldest_run();
        let last_old = self.manifest_key(oldest - 1);
        if oldest == 1 || self.get_as_stored(&last_old).await?.is_none() {
            return Ok(());
        }
        for directory in ["data", "runs"] {
            let old = self
                .keys_in(directory)
                .await?
                .into_iter()
                .filter(|(run, key)| *run < oldest && *key != last_old);
            self.delete(old.map(|(_, key)| key)).await?;
        }
        Ok(self.store.delete(&last_old).await?)
    }

    pub(crate) async fn delete(&self, keys: impl Iterator<Item = String>) -> Result<(), StoreError> {
        let mut deleted = stream::iter(keys)
            .map(async |key| self.store.delete(&key).await)
            .buffer_unordered(REQUESTS_AT_ONCE);
        while let Some(result) = deleted.next().await {
            result?;
        }
        Ok(())
    }
}

/// Where a piece ends in its chunk.
fn end_of(piece: &Piece) -> u64 {
    u64::from(piece.position.unsigned_abs()) + u64::from(piece.size.unsigned_abs())
}

/// For changes that a backup can do without: a bucket may be set up so that objects can only be added.
fn unless_protected(changed: Result<(), StoreError>) -> Result<(), StoreError> {
    match changed {
        Err(error) if matches!(error.kind, StoreErrorKind::Locked | StoreErrorKind::Denied) => Ok(()),
        other => other,
    }
}

/// Looks for its partition only if it is shown.
struct Described<'a>(&'a Manifest, &'a Piece);

impl fmt::Display for Described<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0.described(self.1))
    }
}
