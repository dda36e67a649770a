//! What the console's API asks of a request besides the guard of every HTTP server, since a browser adds the user's cookie to it.

use axum::http::{HeaderMap, Method, header};

use super::error::ApiError;

/// Checks a request whose origin, if it names one, is the console's own.
///
/// # Errors
///
/// The request may come from another site.
pub(super) fn check(method: &Method, path: &str, headers: &HeaderMap) -> Result<(), ApiError> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    if !path.starts_with("/api/") {
        return Ok(());
    }
    if matches!(text("sec-fetch-site"), "cross-site" | "same-site") {
        return Err(ApiError::new(403, "the console refuses requests from other sites"));
    }
    if matches!(*method, Method::GET | Method::HEAD) {
        return Ok(());
    }
    if !headers.contains_key(header::ORIGIN) {
        let host = text(header::HOST.as_str());
        let problem =
            format!("changes need the header Origin: http://{host}, as the console's own page sends it");
        return Err(ApiError::new(403, problem));
    }
    if !is_json(headers) {
        return Err(ApiError::new(415, "changes need the header Content-Type: application/json"));
    }
    Ok(())
}

/// Whether the body is declared as JSON. A browser sends that to another origin only after a preflight request.
pub(super) fn is_json(headers: &HeaderMap) -> bool {
    let content_type =
        headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    content_type.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case("application/json")
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn status(method: &Method, path: &str, headers: &[(&'static str, &'static str)]) -> u16 {
        let headers = headers
            .iter()
            .map(|(name, value)| (header::HeaderName::from_static(name), HeaderValue::from_static(value)));
        check(method, path, &headers.collect()).map_or_else(|error| error.status, |()| 200)
    }

    const HOST: (&str, &str) = ("host", "localhost:8080");
    const JSON: (&str, &str) = ("content-type", "application/json; charset=utf-8");

    #[test]
    fn own_page_may_do_everything() {
        assert_eq!(status(&Method::GET, "/", &[HOST]), 200);
        assert_eq!(status(&Method::GET, "/api/topics", &[HOST, ("sec-fetch-site", "same-origin")]), 200);
        let headers = [HOST, JSON, ("origin", "http://localhost:8080"), ("sec-fetch-site", "same-origin")];
        assert_eq!(status(&Method::POST, "/api/topics", &headers), 200);
    }

    #[test]
    fn links_from_other_sites_may_open_the_page() {
        let from_elsewhere = ("sec-fetch-site", "cross-site");
        assert_eq!(status(&Method::GET, "/", &[HOST, from_elsewhere]), 200);
        assert_eq!(status(&Method::GET, "/api/topics", &[HOST, from_elsewhere]), 403);
    }

    #[test]
    fn changes_without_an_origin_are_refused() {
        assert_eq!(status(&Method::DELETE, "/api/topics/a", &[HOST, JSON]), 403);
    }

    #[test]
    fn changes_by_html_forms_are_refused() {
        let form = ("content-type", "text/plain");
        assert_eq!(
            status(&Method::POST, "/api/topics", &[HOST, form, ("origin", "http://localhost:8080")]),
            415
        );
    }
}
