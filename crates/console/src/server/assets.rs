//! The files of the page, embedded in the binary.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};
use std::sync::LazyLock;

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};

use crate::core::map_tiles::MapTiles;

/// The content security policy: the page may only load its own files and send requests to its own server. With
/// `require-trusted-types-for`, the browser refuses to turn text into HTML. Images come last, so that a server of map tiles can follow.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'; img-src 'self'";

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const SVG: &str = "image/svg+xml";

struct File {
    path: &'static str,
    media_type: &'static str,
    text: &'static str,
}

macro_rules! files {
    ($($path:literal $media_type:ident $name:literal,)+) => {
        &[$(File { path: $path, media_type: $media_type, text: include_str!(concat!("../../pages/", $name)) },)+]
    };
}

const FILES: &[File] = files! {
    "/" HTML "index.html",
    "/console.css" CSS "console.css",
    "/flow.css" CSS "flow.css",
    "/icon.svg" SVG "icon.svg",
    "/access.js" SCRIPT "access.js",
    "/acl.js" SCRIPT "acl.js",
    "/api.js" SCRIPT "api.js",
    "/audit.js" SCRIPT "audit.js",
    "/board.js" SCRIPT "board.js",
    "/boards.js" SCRIPT "boards.js",
    "/chart.js" SCRIPT "chart.js",
    "/columns.js" SCRIPT "columns.js",
    "/command.js" SCRIPT "command.js",
    "/connector-edit.js" SCRIPT "connector-edit.js",
    "/materialized.js" SCRIPT "materialized.js",
    "/names.js" SCRIPT "names.js",
    "/owner.js" SCRIPT "owner.js",
    "/pipeline-form.js" SCRIPT "pipeline-form.js",
    "/connector-form.js" SCRIPT "connector-form.js",
    "/connector-letters.js" SCRIPT "connector-letters.js",
    "/pipelines.js" SCRIPT "pipelines.js",
    "/connectors.js" SCRIPT "connectors.js",
    "/copies.js" SCRIPT "copies.js",
    "/cost.js" SCRIPT "cost.js",
    "/dialog.js" SCRIPT "dialog.js",
    "/difference.js" SCRIPT "difference.js",
    "/dom.js" SCRIPT "dom.js",
    "/download.js" SCRIPT "download.js",
    "/flow-canvas.js" SCRIPT "flow-canvas.js",
    "/flow-graph.js" SCRIPT "flow-graph.js",
    "/flow-layout.js" SCRIPT "flow-layout.js",
    "/flow.js" SCRIPT "flow.js",
    "/format.js" SCRIPT "format.js",
    "/group.js" SCRIPT "group.js",
    "/groups.js" SCRIPT "groups.js",
    "/json.js" SCRIPT "json.js",
    "/keys.js" SCRIPT "keys.js",
    "/live.js" SCRIPT "live.js",
    "/main.js" SCRIPT "main.js",
    "/map.js" SCRIPT "map.js",
    "/messages.js" SCRIPT "messages.js",
    "/moves.js" SCRIPT "moves.js",
    "/node.js" SCRIPT "node.js",
    "/overview.js" SCRIPT "overview.js",
    "/plot.js" SCRIPT "plot.js",
    "/positions.js" SCRIPT "positions.js",
    "/produce.js" SCRIPT "produce.js",
    "/record.js" SCRIPT "record.js",
    "/reset.js" SCRIPT "reset.js",
    "/review.js" SCRIPT "review.js",
    "/rows.js" SCRIPT "rows.js",
    "/saved.js" SCRIPT "saved.js",
    "/schemas.js" SCRIPT "schemas.js",
    "/sign-in.js" SCRIPT "sign-in.js",
    "/sql-catalog.js" SCRIPT "sql-catalog.js",
    "/sql-editor.js" SCRIPT "sql-editor.js",
    "/sql.js" SCRIPT "sql.js",
    "/start.js" SCRIPT "start.js",
    "/storage.js" SCRIPT "storage.js",
    "/table.js" SCRIPT "table.js",
    "/teams.js" SCRIPT "teams.js",
    "/tile-form.js" SCRIPT "tile-form.js",
    "/topic-use.js" SCRIPT "topic-use.js",
    "/topic.js" SCRIPT "topic.js",
    "/topics.js" SCRIPT "topics.js",
    "/views.js" SCRIPT "views.js",
    "/webhooks.js" SCRIPT "webhooks.js",
};

/// The `ETag` of all files, which changes with each build.
static TAG: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    FILES.iter().for_each(|file| file.text.hash(&mut hasher));
    format!("\"{:016x}\"", hasher.finish())
});

/// The file at a path.
pub(super) fn serve(path: &str, headers: &HeaderMap, tiles: Option<&MapTiles>) -> Response {
    let Some(file) = FILES.iter().find(|file| file.path == path) else {
        return (StatusCode::NOT_FOUND, "there is no such page; the console begins at /\n").into_response();
    };
    let policy = tiles.map_or_else(|| POLICY.to_owned(), |tiles| format!("{POLICY} {}", tiles.origin));
    // The policy can change while the files stay the same.
    let caching = [
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::ETAG, TAG.as_str()),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    if headers.get(header::IF_NONE_MATCH).is_some_and(|tag| tag.as_bytes() == TAG.as_bytes()) {
        return (StatusCode::NOT_MODIFIED, caching).into_response();
    }
    let rules = [
        (header::CONTENT_TYPE, file.media_type),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (caching, rules, file.text).into_response()
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    /// The limit for all files together.
    const BYTES_MAX: usize = 410_000;

    #[test]
    fn all_files_are_small() {
        let bytes: usize = FILES.iter().map(|file| file.text.len()).sum();
        assert!(bytes < BYTES_MAX, "{bytes} bytes");
    }

    #[test]
    fn scripts_import_only_what_is_served() {
        for file in FILES.iter().filter(|file| file.media_type == SCRIPT) {
            for import in file.text.split(" from \".").skip(1) {
                let path = import.split('"').next().unwrap_or_default();
                assert!(FILES.iter().any(|file| file.path == path), "{}: {path}", file.path);
            }
        }
    }

    #[test]
    fn page_has_no_inline_scripts_or_styles() {
        for word in [" style=\"", "<style", " onclick", "<script>"] {
            assert!(!FILES[0].text.contains(word), "{word} is refused by the page's own policy");
        }
    }

    #[test]
    fn cached_page_gets_the_policy_for_its_tile_server() {
        let headers = HeaderMap::from_iter([(header::IF_NONE_MATCH, HeaderValue::from_str(&TAG).unwrap())]);
        let tiles = MapTiles::new("https://a.example/{z}/{x}/{y}", None).unwrap();
        for (tiles, end) in [(None, "; img-src 'self'"), (Some(&tiles), "; img-src 'self' https://a.example")]
        {
            let response = serve("/", &headers, tiles);
            assert!(response.headers()[header::CONTENT_SECURITY_POLICY].to_str().unwrap().ends_with(end));
        }
    }

    #[test]
    fn unchanged_files_are_not_sent_again() {
        let mut headers = HeaderMap::new();
        assert_eq!(serve("/", &headers, None).status(), StatusCode::OK);
        headers.insert(header::IF_NONE_MATCH, HeaderValue::from_str(&TAG).unwrap());
        assert_eq!(serve("/", &headers, None).status(), StatusCode::NOT_MODIFIED);
        assert_eq!(serve("/passwords", &headers, None).status(), StatusCode::NOT_FOUND);
    }
}
