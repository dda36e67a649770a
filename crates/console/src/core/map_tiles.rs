//! The server from which browsers load the background of maps.

/// A server of raster tiles in the Web Mercator projection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapTiles {
    /// With `{z}`, `{x}` and `{y}`.
    pub(crate) url: String,
    /// Its scheme, host and port, which are safe to put into a content security policy.
    pub(crate) origin: String,
    pub(crate) attribution: String,
}

impl MapTiles {
    /// Without an attribution, maps name the host.
    ///
    /// # Errors
    ///
    /// The URL is no template of tiles on one host. The error does not repeat it, since it may have a token.
    pub fn new(url: &str, attribution: Option<&str>) -> Result<Self, String> {
        let wrong = |problem| format!("{problem}, as in https://tiles.example/{{z}}/{{x}}/{{y}}.png");
        let Some((scheme @ ("http" | "https"), rest)) = url.split_once("://") else {
            return Err(wrong("the URL must begin with https:// or http://"));
        };
        let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = address.split_once(':').unwrap_or((address, "0"));
        let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
        if host.is_empty() || !is_name || port.starts_with('+') || port.parse::<u16>().is_err() {
            return Err(wrong("the URL must have one host name or IPv4 address, and no login"));
        }
        if path.matches('{').count() != 3 || !["{z}", "{x}", "{y}"].iter().all(|part| path.contains(part)) {
            return Err(wrong("the URL must have the placeholders z, x and y, and no others"));
        }
        let attribution = attribution.filter(|text| !text.is_empty());
        Ok(Self {
            url: url.to_owned(),
            origin: format!("{scheme}://{address}"),
            attribution: attribution.map_or_else(|| format!("Map: {host}"), str::to_owned),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_has_no_path_or_token() {
        let tiles = MapTiles::new("https://a.example:8443/{z}/{x}/{y}.png?key=k", None).unwrap();
        assert_eq!((&*tiles.origin, &*tiles.attribution), ("https://a.example:8443", "Map: a.example"));
    }

    #[test]
    fn url_of_several_hosts_or_without_placeholders_is_refused() {
        for start in [
            "a",
            "ftp://a",
            "https://",
            "https://*",
            "https://{s}.a",
            "https://a; b",
            "https://u:p@a",
            "https://a/{r}",
        ] {
            assert!(MapTiles::new(&format!("{start}/{{z}}/{{x}}/{{y}}"), None).is_err(), "{start}");
        }
        assert!(MapTiles::new("https://a.example/tiles", None).is_err());
    }
}
