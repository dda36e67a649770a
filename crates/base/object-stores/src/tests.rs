//! The library's real requests, against stores that speak S3 each in its own way.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use crate::cloud::{ChecksummedS3, Requests, S3, S3Login, Secret};
use crate::{Patience, Store, StoreError, StoreErrorKind};

/// Gets a request in words, such as `PUT part checksum`, and its number. Returns a status, or 0 for no answer.
type Rule = fn(&str, usize) -> u16;

#[derive(Debug, Clone)]
struct Mock {
    rule: Rule,
    requests: Arc<Mutex<Vec<String>>>,
}

impl HttpConnector for Mock {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Mock {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let has = |start| request.headers().keys().any(|name| name.as_str().starts_with(start));
        let is_part = request.uri().query().is_some_and(|query| query.contains("partNumber"));
        let mut words = request.method().to_string();
        let traits =
            [(is_part, " part"), (has("x-amz-checksum"), " checksum"), (has("if-none"), " condition")];
        words.extend(traits.iter().filter(|(is_so, _)| *is_so).map(|(_, word)| *word));
        let mut requests = self.requests.lock().unwrap();
        let status = (self.rule)(&words, requests.len());
        requests.push(words);
        if status == 0 {
            return Err(HttpError::new(HttpErrorKind::Connect, std::io::Error::other("refused")));
        }
        let body = "<Result><UploadId>1</UploadId><ETag>1</ETag></Result>";
        let mut response = HttpResponse::new(body.to_owned().into());
        *response.status_mut() = status.try_into().unwrap();
        response.headers_mut().insert("etag", 1.into());
        response.headers_mut().insert("content-length", body.len().into());
        Ok(response)
    }
}

/// Also returns a function that tells the requests so far.
fn store(rule: Rule) -> (Store, impl Fn() -> String) {
    let mock = Mock { rule, requests: Arc::default() };
    let login = S3Login::Keys { id: "a".to_owned(), secret: Secret("b".to_owned()), token: None };
    let s3 = S3 { bucket: "b".to_owned(), region: "r".to_owned(), is_path_style: true, login };
    let requests =
        Requests { endpoint: Some("http://mock.invalid".to_owned()), retries: 0, ..Requests::default() };
    let client = ChecksummedS3::new(s3.builder(&requests).with_http_connector(mock.clone())).unwrap();
    let store = Store::of_client(client, Patience::new(Duration::from_secs(600), |_| {}));
    (store, move || mock.requests.lock().unwrap().join(", "))
}

async fn upload(store: &Store) -> Result<(), StoreError> {
    let mut upload = store.upload("a").await?;
    upload.part("x".into()).await?;
    upload.finish().await
}

#[tokio::test]
async fn objects_and_parts_have_checksums() {
    let (store, requests) = store(|_, _| 200);
    store.put("a", "x".into()).await.unwrap();
    upload(&store).await.unwrap();
    assert_eq!(requests(), "PUT checksum, POST checksum, PUT part checksum, POST");
}

#[tokio::test]
async fn store_that_refuses_checksums_is_asked_once() {
    let (store, requests) = store(|request, _| if request.contains("checksum") { 400 } else { 200 });
    store.put("a", "x".into()).await.unwrap();
    store.put("a", "x".into()).await.unwrap();
    upload(&store).await.unwrap();
    assert_eq!(requests(), "PUT checksum, PUT, PUT, POST checksum, POST, PUT part, POST");
}

#[tokio::test]
async fn upload_after_a_refused_part_has_the_other_form() {
    let (store, _) = store(|request, _| if request == "PUT part checksum" { 501 } else { 200 });
    assert_eq!(upload(&store).await.unwrap_err().kind, StoreErrorKind::Unsupported);
    upload(&store).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn locked_store_without_conditions_is_read_before_the_write() {
    let (store, requests) = store(|request, number| match request {
        "PUT checksum" => 200,
        "GET" if number == 2 => 404,
        "GET" => 200,
        "PUT checksum condition" => 501,
        _ => 400,
    });
    assert_eq!(store.put_if_absent("a", "x".into()).await, Ok(true));
    assert_eq!(store.put_if_absent("a", "y".into()).await, Ok(false));
    assert_eq!(requests(), "PUT checksum condition, PUT condition, GET, PUT checksum, GET");
}

#[tokio::test(start_paused = true)]
async fn write_outlasts_minutes_of_failures() {
    let (store, _) = store(|_, number| if number < 40 { [503, 0, 500, 429, 502][number % 5] } else { 200 });
    assert_eq!(store.put("a", "x".into()).await, Ok(()));
}
