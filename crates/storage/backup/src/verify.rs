//! Reads a whole backup.

use std::pin::pin;

use futures_util::StreamExt as _;
use ottla_record::Batches;

use crate::{Backup, BackupError};

/// What [`verify`] has read and found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The runs.
    pub runs: usize,
    /// The bytes of the batches that are whole.
    pub bytes: i64,
    /// Their records, with the markers of transactions.
    pub records: i64,
    /// How many objects or pieces are damaged.
    pub damages: usize,
    /// The newest run that needs nothing that is damaged.
    pub last_whole_run: Option<i64>,
    /// What the cluster had lost before a run could copy it, each with that run.
    pub losses: Vec<String>,
}

/// Reads all manifests and batches, and checks their checksums. `report` gets a sentence for each damage.
///
/// # Errors
///
/// There is no backup, or the store fails.
pub async fn verify(backup: &Backup, report: &mut dyn FnMut(&str)) -> Result<Verified, BackupError> {
    let (mut verified, mut is_whole) = (Verified::default(), true);
    let mut manifests = pin!(backup.manifests(backup.runs().await?));
    let mut note = |error: BackupError, damages: &mut usize| {
        let BackupError::Damaged(text) = error else { return Err(error) };
        report(&text);
        *damages += 1;
        Ok(())
    };
    while let Some(manifest) = manifests.next().await {
        verified.runs += 1;
        let manifest = match manifest {
            Ok(manifest) => manifest,
            Err(error) => {
                note(error, &mut verified.damages)?;
                is_whole = false;
                continue;
            }
        };
        verified
            .losses
            .extend(manifest.losses.iter().map(|loss| format!("before run {}, {loss}", manifest.run)));
        let before = verified.damages;
        let mut pieces = pin!(backup.pieces(&manifest, |_| true));
        while let Some(piece) = pieces.next().await {
            match piece {
                Ok((piece, bytes)) => {
                    // The run has checked each batch before it took the checksum of the piece.
                    let records =
                        Batches::new(&bytes).flatten().map(|batch| i64::from(batch.records_count.max(0)));
                    verified.records += records.sum::<i64>();
                    verified.bytes += i64::from(piece.size);
                }
                Err(error) => note(error, &mut verified.damages)?,
            }
        }
        is_whole = (is_whole || manifest.is_full()) && verified.damages == before;
        if is_whole {
            verified.last_whole_run = Some(manifest.run);
        }
    }
    if let Err(error) = backup.orders().await {
        note(error, &mut verified.damages)?;
        verified.last_whole_run = None;
    }
    Ok(verified)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Recorder, plain};

    /// Three runs, each with one record.
    async fn three_runs() -> Recorder {
        let mut recorder = Recorder::new(&["a"]);
        for time in [10, 20, 30] {
            recorder.append("a", plain(time));
            recorder.end_run(time).await;
        }
        recorder
    }

    async fn findings(backup: &Backup) -> (Vec<String>, Option<i64>) {
        let mut found = Vec::new();
        let verified = verify(backup, &mut |text| found.push(text.to_owned())).await.unwrap();
        (found, verified.last_whole_run)
    }

    #[tokio::test]
    async fn damaged_chunk_is_named_with_its_records() {
        let backup = three_runs().await.backup;
        assert_eq!(findings(&backup).await, (Vec::new(), Some(3)));
        let key = backup.chunk_key(2, 2, 0);
        let mut bytes = backup.store.get(&key).await.unwrap().to_vec();
        let named = |how| {
            (vec![format!("memory/{key} of run 2 is {how}, which affects offsets 1 to 1 of a-0")], Some(1))
        };
        // The checksum of the batch does not cover its offset.
        bytes[7] ^= 2;
        backup.store.put(&key, bytes.clone().into()).await.unwrap();
        assert_eq!(findings(&backup).await, named("damaged"));
        bytes.pop();
        backup.store.put(&key, bytes.into()).await.unwrap();
        assert_eq!(findings(&backup).await, named("too short"));
        backup.store.delete(&key).await.unwrap();
        assert_eq!(findings(&backup).await, named("missing"));
    }

    #[tokio::test]
    async fn lost_manifest_shows_also_if_it_was_the_first_or_the_last() {
        for (run, whole) in [(1, None), (2, Some(1)), (3, Some(2))] {
            let backup = three_runs().await.backup;
            backup.store.delete(&backup.manifest_key(run)).await.unwrap();
            let text = format!("memory/runs/000000000{run}, the manifest of run {run}, is missing");
            assert_eq!(findings(&backup).await, (vec![text], whole));
        }
    }

    #[tokio::test]
    async fn second_process_with_the_same_run_loses_and_leaves_nothing() {
        let backup = three_runs().await.backup;
        let before = backup.store.list("").await.unwrap();
        let other = crate::Manifest { token: 99, ..backup.manifest(3).await.unwrap() };
        backup.store.put(&backup.chunk_key(3, 99, 0), "x".into()).await.unwrap();
        assert!(matches!(backup.commit(&other).await, Err(BackupError::Refused(_))));
        assert_eq!(backup.store.list("").await.unwrap(), before);
    }

    #[tokio::test]
    async fn old_runs_and_other_attempts_go() {
        let backup = three_runs().await.backup;
        let full_runs = vec![crate::manifest::FullRun { run: 3, time_ms: 30 }];
        backup.store.put(&backup.chunk_key(3, 99, 0), "x".into()).await.unwrap();
        backup.store.put("data/notes", "x".into()).await.unwrap();
        backup.tidy(&crate::Manifest { full_runs, ..backup.manifest(3).await.unwrap() }).await.unwrap();
        let keys: Vec<String> =
            backup.store.list("").await.unwrap().into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, [&backup.chunk_key(3, 3, 0), "data/notes", "latest", "runs/0000000003"]);
    }

    #[tokio::test]
    async fn last_run_is_found_if_the_note_names_a_deleted_one() {
        let backup = three_runs().await.backup;
        backup.store.put("latest", "1".into()).await.unwrap();
        backup.delete([1, 2].map(|run| backup.manifest_key(run)).into_iter()).await.unwrap();
        assert_eq!(backup.last_run_or_zero().await, Ok(3));
    }
}
