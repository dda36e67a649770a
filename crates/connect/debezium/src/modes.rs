//! How users want values to be written.

use ottla_connect_core::choices;

choices! {
    /// `decimal.handling.mode`: how decimal numbers are written.
    DecimalMode {
        /// Exactly, as Connect's `Decimal`.
        "precise" => Precise,
        /// As floating-point numbers.
        "double" => Double,
        /// As text.
        "string" => String,
    }
}

choices! {
    /// `time.precision.mode`: how dates and times are written.
    TimeMode {
        /// In milliseconds or microseconds, whichever the column has.
        "adaptive" => Adaptive,
        /// As adaptive, but times of day always in microseconds.
        "adaptive_time_microseconds" => AdaptiveTimeMicroseconds,
        /// In milliseconds, with Connect's own schemas.
        "connect" => Connect,
        /// As text.
        "isostring" => IsoString,
        /// In microseconds.
        "microseconds" => Microseconds,
        /// In nanoseconds.
        "nanoseconds" => Nanoseconds,
    }
}

choices! {
    /// `binary.handling.mode`: how bytes are written.
    BinaryMode {
        /// As bytes.
        "bytes" => Bytes,
        /// As text in base64.
        "base64" => Base64,
        /// As text in base64 for URLs.
        "base64-url-safe" => Base64UrlSafe,
        /// As hexadecimal text.
        "hex" => Hex,
    }
}

choices! {
    /// What happens to a value that no event can hold.
    FailureMode {
        /// It becomes null, with a warning.
        "warn" => Warn,
        /// The task stops.
        "fail" => Fail,
        /// It becomes null.
        "skip" => Skip,
    }
}
