//! Fetches models from huggingface.co, or from the mirror that `HF_ENDPOINT` names.
//!
//! A file gets its name only when it has the checksum that the hub lists. The weights go first and come last, so a folder with weights is
//! whole. A download that breaks off goes on where it ended.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use ottla_embedding::{FILES, LoadError, Outline, WEIGHTS, WORKING_MODELS};
use ottla_http::{HttpClient, HttpOptions, HttpResponse, Proxy};
use serde_json::Value as Json;
use sha2::Digest as _;
use tokio::runtime::Runtime;

use super::checksums::{fingerprint, of_file};

const ENDPOINT: &str = "https://huggingface.co";

/// The HTTP client keeps an answer in memory, so files come in parts.
const PART_BYTES: u64 = 8 << 20;
const PART_LIMIT: Duration = Duration::from_secs(300);

/// A mirror that knows no ranges sends a whole file at once.
const ANSWER_BYTES_MAX: u64 = 2 << 30;

const REDIRECTS_MAX: usize = 10;
const ATTEMPTS: u32 = 3;

/// Marks a folder as made by a fetch, and is locked during one.
const MARKER: &str = ".ottla-fetch";

/// The folder for a model that is to replace another.
const NEXT: &str = ".next";

const OFFLINE: &str = "without a network, run `ottla model fetch NAME DIR` elsewhere, copy the folder, \
                       and write MODEL='/DIR'; set HF_ENDPOINT to use a mirror, or HTTPS_PROXY to use a \
                       proxy";

/// A model in a folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedModel {
    /// The commit at the hub.
    pub revision: String,
    /// Equal for folders that give the same vectors.
    pub fingerprint: String,
}

/// Fetches a model of huggingface.co into a folder that is new, empty, or of an earlier fetch. `report` gets the name and the bytes of
/// each file before its download. It blocks, and must not be called within a runtime.
///
/// # Errors
///
/// The cause, with its remedy.
pub fn fetch_model(
    name: &str,
    revision: Option<&str>,
    folder: &Path,
    report: &mut dyn FnMut(&str, u64),
) -> Result<FetchedModel, String> {
    let hub = Hub::of_environment();
    let listing = hub.list(name, revision)?;
    if folder.join(WEIGHTS).exists() && !listing.wrong_files(folder).is_empty() {
        hub.replace(&listing, folder, report)?;
    } else {
        hub.fetch(&listing, folder, &|_| Ok(()), report)?;
    }
    let fingerprint = fingerprint(folder).map_err(|error| error.to_string())?;
    Ok(FetchedModel { revision: listing.revision, fingerprint })
}

/// `OWNER/NAME`. It becomes a part of URLs and paths.
pub(crate) fn is_model_name(name: &str) -> bool {
    name.split_once('/').is_some_and(|(owner, name)| is_revision(owner) && is_revision(name))
}

/// A branch, a tag or a commit. It becomes a part of URLs and paths.
pub(crate) fn is_revision(text: &str) -> bool {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    is_plain && (1..=100).contains(&text.len()) && !text.starts_with('.')
}

/// The server that has the models.
pub(super) struct Hub {
    /// Without a slash at the end.
    pub(super) endpoint: String,
    pub(super) token: Option<String>,
    pub(super) proxy: Proxy,
    pub(super) part_bytes: u64,
    /// Between the attempts of a request.
    pub(super) pause: Duration,
}

/// The files of a model at one commit.
pub(super) struct Listing {
    name: String,
    pub(super) revision: String,
    files: BTreeMap<&'static str, Listed>,
}

struct Listed {
    bytes: u64,
    /// The SHA-256 of a large file, or else Git's SHA-1 of a blob.
    checksum: String,
    is_large: bool,
}

/// The connections of one fetch.
struct Session<'a> {
    hub: &'a Hub,
    /// By their origins.
    clients: BTreeMap<String, HttpClient>,
    runtime: Runtime,
}

impl Hub {
    pub(super) fn of_environment() -> Self {
        let variable =
            |name| Some(std::env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty());
        Self {
            endpoint: variable("HF_ENDPOINT").as_deref().unwrap_or(ENDPOINT).trim_end_matches('/').to_owned(),
            token: variable("HF_TOKEN"),
            proxy: Proxy::Environment,
            part_bytes: PART_BYTES,
            pause: Duration::from_secs(1),
        }
    }

    pub(super) fn list(&self, name: &str, revision: Option<&str>) -> Result<Listing, String> {
        let wanted = revision.unwrap_or("main");
        if self.endpoint.contains('@') {
            return Err("HF_ENDPOINT must not contain a user or a password; set HF_TOKEN instead".to_owned());
        }
        if !is_model_name(name) {
            return Err(format!("'{name}' is not a model name of the form OWNER/NAME; {WORKING_MODELS}"));
        }
        if !is_revision(wanted) {
            return Err(format!("'{wanted}' is not a branch, tag or commit"));
        }
        let mut session = Session::new(self)?;
        let mut ask = |path: &str| {
            let response = session.get(&format!("/api/models/{name}/{path}"), None)?;
            match response.status {
                200 => serde_json::from_slice::<Json>(&response.body).map_err(|_| self.is_no_hub()),
                // The hub does not tell strangers whether a private model exists.
                status @ (401 | 403 | 404) => Err(format!(
                    "{} has no model {name} with the revision {wanted}, or denies access to it (status \
                     {status}); check the name, and for a private or gated model set HF_TOKEN; \
                     {WORKING_MODELS}",
                    self.endpoint
                )),
                status => Err(format!("{} answers with status {status}; try again later", self.endpoint)),
            }
        };
        let about = ask(&format!("revision/{wanted}"))?;
        let revision =
            about["sha"].as_str().filter(|sha| is_revision(sha)).ok_or_else(|| self.is_no_hub())?;
        let mut entries = vec![ask(&format!("tree/{revision}"))?];
        for (folder, _) in FILES.iter().filter_map(|file| file.split_once('/')) {
            if entries[0].as_array().into_iter().flatten().any(|entry| entry["path"] == folder) {
                entries.push(ask(&format!("tree/{revision}/{folder}"))?);
            }
        }
        let mut files = BTreeMap::new();
        for entry in entries.iter().filter_map(Json::as_array).flatten() {
            if let Some(file) = FILES.into_iter().find(|file| entry["path"] == *file) {
                files.insert(file, Listed::read(entry).ok_or_else(|| self.is_no_hub())?);
            }
        }
        Ok(Listing { name: name.to_owned(), revision: revision.to_owned(), files })
    }

    /// Makes the folder have the listed files. `check_memory` may refuse the model before its weights are fetched.
    pub(super) fn fetch(
        &self,
        listing: &Listing,
        folder: &Path,
        check_memory: &dyn Fn(u64) -> Result<(), String>,
        report: &mut dyn FnMut(&str, u64),
    ) -> Result<(), String> {
        let name = &listing.name;
        let lacks = |file| format!("{name} does not have {file}, which Ottla requires; {WORKING_MODELS}");
        if !listing.files.contains_key(WEIGHTS) {
            return Err(lacks(WEIGHTS));
        }
        let _lock = lock(folder)?;
        let wrong = listing.wrong_files(folder);
        if wrong.is_empty() {
            return Ok(());
        }
        // Weights that are right wait as a whole download, so that the folder is no model while its other files change.
        let weights = folder.join(WEIGHTS);
        let set_aside = match wrong.contains(&WEIGHTS) {
            true => remove(&weights),
            false => fs::rename(&weights, folder.join(listing.files[WEIGHTS].part_name())),
        };
        set_aside.map_err(|error| not_written(folder, &error))?;
        let mut session = Session::new(self)?;
        for file in wrong.into_iter().filter(|file| *file != WEIGHTS) {
            remove(&folder.join(file)).map_err(|error| not_written(folder, &error))?;
            if listing.files.contains_key(file) {
                session.download(listing, file, folder, report)?;
            }
        }
        let outline = Outline::read(folder).map_err(|error| match error {
            LoadError::Missing { file } => lacks(file),
            other => format!("{name}: {other}"),
        })?;
        check_memory(outline.bytes())?;
        session.download(listing, WEIGHTS, folder, report)
    }

    /// Fetches a model beside the one in a folder, which stays as it is if that fails.
    fn replace(
        &self,
        listing: &Listing,
        folder: &Path,
        report: &mut dyn FnMut(&str, u64),
    ) -> Result<(), String> {
        let (_lock, next) = (lock(folder)?, folder.join(NEXT));
        self.fetch(listing, &next, &|_| Ok(()), report)?;
        let moved = || {
            // Without its weights, the folder is no model while its other files change.
            remove(&folder.join(WEIGHTS))?;
            for file in FILES.into_iter().filter(|file| *file != WEIGHTS).chain([WEIGHTS]) {
                let target = folder.join(file);
                remove(&target)?;
                if listing.files.contains_key(file) {
                    fs::create_dir_all(target.parent().unwrap_or(folder))?;
                    fs::rename(next.join(file), target)?;
                }
            }
            fs::remove_dir_all(&next)
        };
        moved().map_err(|error| not_written(folder, &error))
    }

    fn is_no_hub(&self) -> String {
        format!("the response from {} does not match the API of huggingface.co; {OFFLINE}", self.endpoint)
    }
}

impl fmt::Debug for Hub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.endpoint)
    }
}

impl Listing {
    /// The files that a folder lacks, has in another version, or must not have.
    fn wrong_files(&self, folder: &Path) -> Vec<&'static str> {
        let is_right = |file: &&str| match self.files.get(file) {
            Some(listed) => listed.matches(&folder.join(file)),
            None => !folder.join(file).exists(),
        };
        FILES.into_iter().filter(|file| !is_right(file)).collect()
    }
}

impl Listed {
    fn read(entry: &Json) -> Option<Self> {
        let is_large = entry["lfs"].is_object();
        let entry = if is_large { &entry["lfs"] } else { entry };
        let checksum = entry["oid"].as_str().filter(|checksum| is_revision(checksum))?.to_owned();
        Some(Self { bytes: entry["size"].as_u64()?, checksum, is_large })
    }

    fn matches(&self, path: &Path) -> bool {
        let checksum = match self.is_large {
            true => of_file(sha2::Sha256::new(), path),
            false => of_file(sha1::Sha1::new_with_prefix(format!("blob {}\0", self.bytes)), path),
        };
        checksum.is_ok_and(|checksum| checksum == self.checksum)
    }

    /// With the checksum, so that no download goes on with the start of another file.
    fn part_name(&self) -> String {
        format!(".{}.part", self.checksum)
    }
}

impl<'a> Session<'a> {
    fn new(hub: &'a Hub) -> Result<Self, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        Ok(Self { hub, clients: BTreeMap::new(), runtime: runtime.map_err(|error| error.to_string())? })
    }

    fn download(
        &mut self,
        listing: &Listing,
        file: &str,
        folder: &Path,
        report: &mut dyn FnMut(&str, u64),
    ) -> Result<(), String> {
        let Listing { name, revision, files } = listing;
        let listed = &files[file];
        let failed = |error| not_written(folder, &error);
        let (part, target) = (folder.join(listed.part_name()), folder.join(file));
        let mut output = OpenOptions::new().create(true).append(true).open(&part).map_err(failed)?;
        let mut done = output.metadata().map_err(failed)?.len();
        if done < listed.bytes {
            report(file, listed.bytes - done);
        }
        while done < listed.bytes {
            let range = format!("bytes={done}-{}", listed.bytes.min(done + self.hub.part_bytes) - 1);
            let response = self.get(&format!("/{name}/resolve/{revision}/{file}"), Some(&range))?;
            match response.status {
                206 if !response.body.is_empty() => done += response.body.len() as u64,
                200 => {
                    output.set_len(0).map_err(failed)?;
                    done = listed.bytes;
                }
                status @ (401 | 403) => {
                    return Err(format!(
                        "access to {file} of {name} was denied (status {status}); for a private or gated model set HF_TOKEN"
                    ));
                }
                status => {
                    return Err(format!(
                        "the download of {file} of {name} failed with status {status}; try again later"
                    ));
                }
            }
            output.write_all(&response.body).map_err(failed)?;
        }
        if !listed.matches(&part) {
            remove(&part).map_err(failed)?;
            return Err(format!(
                "{file} of {name} does not have the checksum that {} lists; try again, and check the proxy if there is one",
                self.hub.endpoint
            ));
        }
        output.sync_all().map_err(failed)?;
        fs::create_dir_all(target.parent().unwrap_or(folder))
            .and_then(|()| fs::rename(&part, &target))
            .map_err(failed)
    }

    /// Asks for a path of the hub, again if the network or the server fails.
    fn get(&mut self, path: &str, range: Option<&str>) -> Result<HttpResponse, String> {
        let mut attempt = 1;
        loop {
            let result = self.follow(format!("{}{path}", self.hub.endpoint), range);
            if attempt == ATTEMPTS
                || result.as_ref().is_ok_and(|answer| answer.status < 500 && answer.status != 429)
            {
                return result.map_err(|why| format!("{why}; {OFFLINE}"));
            }
            std::thread::sleep(self.hub.pause * attempt);
            attempt += 1;
        }
    }

    /// Follows redirects. Only the hub itself gets the token. Errors have no path, since that of a redirect is signed.
    fn follow(&mut self, mut url: String, range: Option<&str>) -> Result<HttpResponse, String> {
        for _ in 0..=REDIRECTS_MAX {
            let (origin, path) = split_url(&url);
            let token = self.hub.token.as_ref().filter(|_| origin == split_url(&self.hub.endpoint).0);
            let token = token.map(|token| format!("Bearer {token}"));
            let headers = [("Range", range), ("Authorization", token.as_deref())];
            let headers: Vec<_> =
                headers.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
            if !self.clients.contains_key(origin) {
                let options = HttpOptions {
                    answer_limit: PART_LIMIT,
                    answer_bytes_max: ANSWER_BYTES_MAX,
                    proxy: self.hub.proxy.clone(),
                    ..HttpOptions::default()
                };
                self.clients.insert(
                    origin.to_owned(),
                    HttpClient::new(origin, options).map_err(|error| error.to_string())?,
                );
            }
            let response = self.runtime.block_on(self.clients[origin].send("GET", path, &headers, &[]));
            let response = response.map_err(|error| format!("cannot fetch from {origin}: {error}"))?;
            match response.location.as_deref().filter(|_| matches!(response.status, 301..=303 | 307 | 308)) {
                Some(location) => url = resolve(&url, location),
                None => return Ok(response),
            }
        }
        Err(format!("{} redirects more than {REDIRECTS_MAX} times", self.hub.endpoint))
    }
}

/// `PROTOCOL://HOST:PORT` and the rest.
fn split_url(url: &str) -> (&str, &str) {
    url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at))
}

/// The URL to which a redirect leads.
fn resolve(url: &str, location: &str) -> String {
    let (origin, path) = split_url(url);
    if location.starts_with("http://") || location.starts_with("https://") {
        location.to_owned()
    } else if location.starts_with("//") {
        format!("{}{location}", origin.split('/').next().unwrap_or_default())
    } else if location.starts_with('/') {
        format!("{origin}{location}")
    } else {
        let path = path.split('?').next().unwrap_or_default();
        format!("{origin}{}/{location}", path.rsplit_once('/').unwrap_or_default().0)
    }
}

/// Waits until no other fetch writes to the folder. Other people's files are never replaced.
fn lock(folder: &Path) -> Result<File, String> {
    let failed = |error| not_written(folder, &error);
    fs::create_dir_all(folder).map_err(failed)?;
    let has_files = fs::read_dir(folder).map_err(failed)?.next().is_some();
    if has_files && !folder.join(MARKER).exists() {
        return Err(format!("{} contains other files; specify a new or empty folder", folder.display()));
    }
    let marker = File::create(folder.join(MARKER)).map_err(failed)?;
    marker.lock().map_err(failed)?;
    Ok(marker)
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn not_written(folder: &Path, error: &io::Error) -> String {
    format!("cannot write to {}: {error}; check its permissions and the free space", folder.display())
}
