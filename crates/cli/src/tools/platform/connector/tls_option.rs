//! The many spellings by which the URLs of databases ask for TLS.

/// How much a connection is protected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tls {
    Disabled,
    Preferred,
    Required,
    VerifyCa,
    VerifyIdentity,
}

impl Tls {
    /// What an option of a URL asks for; none if it is about something else.
    pub(super) fn of_option(key: &str, value: &str) -> Result<Option<Self>, String> {
        let plain = |text: &str| text.to_ascii_lowercase().replace(['-', '_'], "");
        let (name, word) = (plain(key), plain(value));
        if ![
            "sslmode",
            "ssl",
            "tls",
            "usessl",
            "requiressl",
            "secure",
            "sslaccept",
            "verifyservercertificate",
        ]
        .contains(&&*name)
        {
            return Ok(None);
        }

        Ok(Some(match (&*name, &*word) {
            ("requiressl" | "verifyservercertificate", "false") | (_, "allow" | "prefer" | "preferred") => {
                Self::Preferred
            }
            ("verifyservercertificate", "true") | (_, "verifyca") => Self::VerifyCa,
            ("tls", "true") | (_, "verifyfull" | "verifyidentity" | "strict") => Self::VerifyIdentity,
            (_, "disable" | "disabled" | "false" | "0") => Self::Disabled,
            (
                _,
                "require" | "required" | "true" | "1" | "trust" | "skipverify" | "noverify"
                | "acceptinvalidcerts",
            ) => Self::Required,
            _ => {
                return Err(format!(
                    "{key} has an unknown value: write sslmode=disable, require, verify-ca or verify-full"
                ));
            }
        }))
    }

    /// Its name for the driver of this scheme.
    pub(super) fn word(self, scheme: &str) -> &'static str {
        let words = match scheme {
            "mysql" => ["disabled", "preferred", "required", "verify_ca", "verify_identity"],
            "mariadb" => ["disable", "disable", "trust", "verify-ca", "verify-full"],
            _ => ["disable", "prefer", "require", "verify-ca", "verify-full"],
        };
        words[self as usize]
    }
}
