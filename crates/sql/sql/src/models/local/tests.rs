//! Local models with the tiny model of the crate `ottla-embedding`, and a hub on loopback.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;

use ottla_embedding::{FILES, WEIGHTS};
use ottla_http::Proxy;
use ottla_service::KafkaLogin;
use serde_json::json;
use sha2::Digest as _;
use tempfile::tempdir;

use super::checksums::fingerprint;
use super::hub::Hub;
use super::*;
use crate::expressions::ModelCall;
use crate::models::definition::tests::read;
use crate::models::{AuditTopic, Callers, Keys, ModelConfig, Models};

const TINY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../embedding/fixtures/tiny");
const COMMIT: &str = "0123456789abcdef0123456789abcdef01234567";
const MEMORY: u64 = 16 << 20;
const PART_BYTES: u64 = 4000;
const LIMIT: Duration = Duration::from_secs(600);

/// What goes wrong with the weights.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trouble {
    None,
    BreaksAfterFirstPart,
    WrongByte,
    NoRanges,
}

/// A hub with the model `tiny/model`, which redirects to another port for the weights.
struct Mock {
    ports: [u16; 2],
    trouble: Mutex<Trouble>,
    /// The heads of the requests, in lower case.
    requests: Mutex<Vec<String>>,
}

impl Mock {
    fn start(trouble: Trouble) -> Arc<Self> {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let ports = listeners.each_ref().map(|listener| listener.local_addr().unwrap().port());
        let mock = Arc::new(Self { ports, trouble: Mutex::new(trouble), requests: Mutex::default() });
        for listener in listeners {
            let mock = Arc::clone(&mock);
            std::thread::spawn(move || {
                for mut stream in listener.incoming().flatten() {
                    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                    mock.requests.lock().push(head.join("\n").to_lowercase());
                    let (status, body) = mock.answer(&head);
                    let head = format!(
                        "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
                        body.len()
                    );
                    let _ = stream.write_all(&[head.as_bytes(), &body].concat());
                }
            });
        }
        mock
    }

    fn answer(&self, head: &[String]) -> (String, Vec<u8>) {
        let bytes_of = |file: &str| fs::read(Path::new(TINY).join(file)).unwrap();
        let entry = |file: &str| {
            let (bytes, size) = (bytes_of(file), bytes_of(file).len());
            let blob =
                hex::encode(sha1::Sha1::digest([format!("blob {size}\0").as_bytes(), &bytes].concat()));
            let large = (file == WEIGHTS)
                .then(|| json!({ "oid": hex::encode(sha2::Sha256::digest(&bytes)), "size": size }));
            json!({ "path": file, "oid": blob, "size": size, "lfs": large })
        };
        let ok = |json: serde_json::Value| ("200 -".to_owned(), json.to_string().into_bytes());
        let redirect = |to: String| (format!("307 -\r\nLocation: {to}"), Vec::new());
        let path: Vec<&str> = head[0].split(' ').nth(1).unwrap().split('/').skip(1).collect();
        let file = match path[..] {
            ["api", "models", "tiny", "model", "revision", "main" | COMMIT] => {
                return ok(json!({ "sha": COMMIT }));
            }
            ["api", "models", "tiny", "model", "tree", COMMIT] => {
                let files = FILES.into_iter().filter(|file| !file.contains('/')).map(entry);
                return ok(files.chain([json!({ "path": "1_Pooling" })]).collect());
            }
            [.., "tree", COMMIT, "1_Pooling"] => return ok(json!([entry("1_Pooling/config.json")])),
            ["tiny", "model", "resolve", COMMIT, WEIGHTS] => {
                return redirect(format!("http://127.0.0.1:{}/files/{WEIGHTS}", self.ports[1]));
            }
            ["tiny", "model", "resolve", COMMIT, ..] => {
                return redirect(format!("/files/{}", path[4..].join("/")));
            }
            ["files", ..] => path[1..].join("/"),
            _ => return ("401 -".to_owned(), Vec::new()),
        };
        let range = head.iter().find_map(|line| line.split_once("bytes=")?.1.split_once('-')).unwrap();
        let (from, to): (usize, usize) = (range.0.parse().unwrap(), range.1.parse().unwrap());
        let mut bytes = bytes_of(&file);
        match *self.trouble.lock() {
            Trouble::BreaksAfterFirstPart if file == WEIGHTS && from > 0 => {
                return ("503 -".to_owned(), Vec::new());
            }
            Trouble::WrongByte if file == WEIGHTS => bytes[9000] ^= 1,
            Trouble::NoRanges => return ("200 -".to_owned(), bytes),
            _ => {}
        }
        ("206 -".to_owned(), bytes[from..=to].to_vec())
    }

    fn hub(&self) -> Hub {
        let (endpoint, token) = (format!("http://127.0.0.1:{}", self.ports[0]), Some("made-up".to_owned()));
        Hub { endpoint, token, proxy: Proxy::None, part_bytes: PART_BYTES, pause: Duration::ZERO }
    }

    /// Loads a model as a server does that has just started.
    fn load(&self, state: &Path, definition: &Definition) -> Result<Definition, String> {
        self.requests.lock().clear();
        let loaded = ModelStore::with_hub(state, MEMORY, self.hub()).load_now(definition.clone());
        loaded.map(|(pinned, _)| pinned)
    }

    fn requests_with(&self, text: &str) -> Vec<String> {
        self.requests.lock().iter().filter(|request| request.contains(text)).cloned().collect()
    }
}

fn definition(model: impl AsRef<Path>) -> Definition {
    read(&format!("PROVIDER='local', MODEL='{}'", model.as_ref().display())).unwrap()
}

fn copy_of_tiny(folder: &Path) {
    fs::create_dir_all(folder.join("1_Pooling")).unwrap();
    for file in FILES {
        fs::copy(Path::new(TINY).join(file), folder.join(file)).unwrap();
    }
}

fn change_last_weight(folder: &Path) {
    let mut bytes = fs::read(folder.join(WEIGHTS)).unwrap();
    let last = bytes.len() - 4;
    bytes[last] ^= 1;
    fs::write(folder.join(WEIGHTS), bytes).unwrap();
}

#[test]
fn model_is_fetched_once_and_again_if_damaged() {
    let (mock, state) = (Mock::start(Trouble::None), tempdir().unwrap());
    let pinned = mock.load(state.path(), &definition("tiny/model")).unwrap();
    assert_eq!(pinned.revision.as_deref(), Some(COMMIT));
    assert_eq!(pinned.fingerprint, fingerprint(Path::new(TINY)).ok());
    let others = mock.requests_with(&format!("127.0.0.1:{}", mock.ports[1]));
    assert!(others.len() > 1 && !others.concat().contains("made-up"), "only the hub gets the token");
    assert_eq!(mock.requests_with("bearer made-up").len() + others.len(), mock.requests_with("").len());
    assert_eq!(mock.load(state.path(), &pinned).as_ref(), Ok(&pinned));
    assert_eq!(mock.requests_with(""), [""; 0]);
    let folder = state.path().join("models/tiny--model").join(COMMIT);
    fs::write(folder.join("config.json"), "{").unwrap();
    assert_eq!(mock.load(state.path(), &pinned).as_ref(), Ok(&pinned));
    assert_eq!(mock.requests_with("get /files/").len(), 1, "the weights stay");
    change_last_weight(&folder);
    assert_eq!(mock.load(state.path(), &pinned).as_ref(), Ok(&pinned));
}

#[test]
fn download_goes_on_where_it_broke_off() {
    for later in [Trouble::None, Trouble::NoRanges] {
        let (mock, state) = (Mock::start(Trouble::BreaksAfterFirstPart), tempdir().unwrap());
        let error = mock.load(state.path(), &definition("tiny/model")).unwrap_err();
        assert!(error.contains("status 503; try again"), "{error}");
        assert!(!state.path().join("models/tiny--model").join(COMMIT).join(WEIGHTS).exists());
        *mock.trouble.lock() = later;
        mock.load(state.path(), &definition("tiny/model")).unwrap();
        assert!(mock.requests_with("get /files/")[0].contains(&format!("bytes={PART_BYTES}-")));
    }
}

#[test]
fn wrong_checksum_leaves_nothing_to_go_on_with() {
    let (mock, state) = (Mock::start(Trouble::WrongByte), tempdir().unwrap());
    let error = mock.load(state.path(), &definition("tiny/model")).unwrap_err();
    assert!(error.contains("does not have the checksum"), "{error}");
    *mock.trouble.lock() = Trouble::None;
    mock.load(state.path(), &definition("tiny/model")).unwrap();
}

#[test]
fn unknown_model_and_used_folder_name_the_remedy() {
    let (mock, state) = (Mock::start(Trouble::None), tempdir().unwrap());
    let error = mock.load(state.path(), &definition("tiny/other")).unwrap_err();
    assert!(error.contains("has no model tiny/other") && error.contains("HF_TOKEN"), "{error}");
    fs::write(state.path().join("config.json"), "mine").unwrap();
    let listing = mock.hub().list("tiny/model", None).unwrap();
    let error = mock.hub().fetch(&listing, state.path(), &|_| Ok(()), &mut |_, _| ()).unwrap_err();
    assert!(error.ends_with("specify a new or empty folder"), "{error}");
    assert_eq!(fs::read_to_string(state.path().join("config.json")).unwrap(), "mine");
}

#[test]
fn large_model_is_refused_before_its_weights_are_fetched() {
    let (mock, state) = (Mock::start(Trouble::None), tempdir().unwrap());
    let error =
        ModelStore::with_hub(state.path(), 100, mock.hub()).load_now(definition("tiny/model")).unwrap_err();
    assert!(error.contains("times ottla.sql.memory; raise that to 1048576"), "{error}");
    assert_eq!(mock.requests_with(WEIGHTS), [""; 0]);
}

#[test]
fn equal_files_share_memory_and_others_need_their_own() {
    let folder = tempdir().unwrap();
    copy_of_tiny(folder.path());
    let store = ModelStore::new(folder.path(), 4000);
    let (_, first) = store.load_now(definition(TINY)).unwrap();
    assert!(Arc::ptr_eq(&first, &store.load_now(definition(folder.path())).unwrap().1));
    change_last_weight(folder.path());
    let error = store.load_now(definition(folder.path())).unwrap_err();
    assert!(error.ends_with("DROP another model"), "{error}");
    drop(first);
    store.load_now(definition(folder.path())).unwrap();
}

/// Models whose audit topic is never written.
fn models(state: &Path) -> Arc<Models> {
    let unused = TcpListener::bind("127.0.0.1:0").unwrap();
    let login = KafkaLogin::plain(unused.local_addr().unwrap().to_string());
    let audit = AuditTopic::new(login.clone(), "default_".to_owned(), None, login.admin(&[]).unwrap());
    let keys = Keys::new(&BTreeMap::new(), Callers::ThisMachine).unwrap();
    Arc::new(Models::new(ModelConfig::default(), keys, audit, ModelStore::new(state, MEMORY)))
}

async fn vector_of(models: &Arc<Models>, text: &str) -> Result<Vec<f64>, String> {
    let (models, text) = (Arc::clone(models), text.to_owned());
    tokio::task::spawn_blocking(move || models.vector_of("sums", &text, LIMIT)).await.unwrap()
}

#[tokio::test]
async fn other_weights_are_an_error_until_the_right_ones_are_there() {
    let state = tempdir().unwrap();
    let (models, folder) = (models(state.path()), state.path().join("copy"));
    models.create(Arc::new(Definition {
        fingerprint: fingerprint(Path::new(TINY)).ok(),
        ..definition(&folder)
    }));
    assert!(vector_of(&models, "late").await.unwrap_err().contains("each server needs it"));
    copy_of_tiny(&folder);
    change_last_weight(&folder);
    models.resume();
    assert!(vector_of(&models, "late").await.unwrap_err().contains("cannot be compared"));
    assert!(models.state("SUMS").await.0.unwrap().contains("have the fingerprint"));
    copy_of_tiny(&folder);
    models.resume();
    assert_eq!(vector_of(&models, "late").await.unwrap().len(), 12);
    assert_eq!((models.state("SUMS").await, models.warning("SUMS")), ((None, None), None));
    vector_of(&models, &"late ".repeat(11)).await.unwrap();
    let warning = models.warning("SUMS").unwrap();
    assert!(warning.starts_with("1 of 2 texts") && warning.ends_with("TEXT_CHUNKS(text, 9))"), "{warning}");
}

#[tokio::test]
async fn running_queries_keep_their_vector_space() {
    let models = models(Path::new(TINY));
    let with = |digit: &str| Definition { fingerprint: Some(digit.repeat(32)), ..definition(TINY) };
    models.create(Arc::new(with("1")));
    let call = |task| [ModelCall { column: 0, task, model: Some("sums".to_owned()) }];
    assert_eq!(models.check_replacement(&with("1"), "Q", &call(ModelTask::Embed)), Ok(()));
    let error = models.check_replacement(&with("2"), "Q", &call(ModelTask::Embed)).unwrap_err();
    assert!(error.starts_with("Q writes vectors of SUMS"), "{error}");
    assert!(models.check(&call(ModelTask::Complete)[0]).unwrap_err().contains("writes no text"));
}

#[tokio::test]
async fn each_text_gets_its_nearest_label_in_order() {
    let model =
        LocalModel::new(Arc::new(definition(TINY)), Arc::new(ModelStore::new(Path::new(TINY), MEMORY)));
    let task = ModelTask::Classify(["Late", "Parcel", "two days"].map(str::to_owned).into());
    let texts = ["two days", "late", "PARCEL"].repeat(50);
    assert!(batches(&texts).len() > 1);
    let reply =
        model.ask(&task, &texts, Priority::Background, Instant::now() + LIMIT).await.unwrap().unwrap();
    let labels: Vec<_> = reply.answers.iter().filter_map(Value::as_text).collect();
    assert_eq!((labels, reply.tokens), (["two days", "Late", "Parcel"].repeat(50), 50 * 11));
}
