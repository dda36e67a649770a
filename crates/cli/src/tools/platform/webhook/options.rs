//! The options that describe a webhook.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use ottla_cli_frame::times::parse_duration;
use ottla_cli_frame::{Arguments, OptionSpec, Stop};
use ottla_gateway::webhook::{
    Encoding, Handshake, Hash, KeyForm, PRESETS, Preset, Proof, Scheme, Settings, preset,
};

pub(super) const TOPIC: OptionSpec =
    OptionSpec::value("topic", "TOPIC", "The topic that receives the events. It is created if it does not exist. With send: the topic whose records are \
         sent.")
        .short('t');
pub(super) const PRESET: OptionSpec = OptionSpec::value(
    "preset",
    "SENDER",
    "The sender's preset: stripe, github, shopify, slack, standard (Standard Webhooks, Svix), meta, twilio or zoom. \
     Defaults to the webhook's name.",
);
pub(super) const REPLACE: OptionSpec =
    OptionSpec::flag("replace", "Replace the settings of an existing webhook.");
pub(super) const SECRET_FILE: OptionSpec = OptionSpec::value(
    "secret-file",
    "PATH",
    "Read the secret from this file on each node, instead of storing it in Kafka.",
);
pub(super) const SECRET_ENV: OptionSpec =
    OptionSpec::value("secret-env", "NAME", "Read the secret from this environment variable on each node.");
pub(super) const PUBLIC_URL: OptionSpec = OptionSpec::value(
    "public-url",
    "URL",
    "The public URL that the sender calls. Required for Twilio, whose signatures include the URL.",
);
pub(super) const VERIFY_TOKEN: OptionSpec = OptionSpec::value(
    "verify-token",
    "TEXT",
    "The token that Meta sends to verify the URL. Defaults to a random token.",
);
pub(super) const KEY: OptionSpec = OptionSpec::value(
    "key",
    "FIELD",
    "Where to find the record key: a JSON path such as data.object.id, header:NAME, form:NAME, or none.",
)
.short('k');
pub(super) const ID: OptionSpec = OptionSpec::value(
    "id",
    "FIELD",
    "Where to find the event ID that is used for deduplication. Accepts the same values as --key, or body for a hash of \
     the request body.",
);
pub(super) const MAX_BYTES: OptionSpec = OptionSpec::value(
    "max-bytes",
    "NUMBER",
    "The maximum size of an event in bytes. Defaults to 1048576, or for GitHub and Meta to the largest size that they send.",
)
.integer();
pub(super) const RATE: OptionSpec = OptionSpec::value(
    "rate",
    "NUMBER",
    "The maximum number of events per second. Defaults to 100, or to 10000 for GitHub, Twilio and Zoom.",
)
.integer();
pub(super) const SIGNATURE: OptionSpec = OptionSpec::value(
    "signature",
    "header:NAME",
    "Without a preset: the header that contains the signature. header:NAME[v1] selects the field v1 from a list such as \
     t=17,v1=5257.",
);
pub(super) const PREFIX: OptionSpec =
    OptionSpec::value("prefix", "TEXT", "The text that precedes the signature in its header, such as v1=.");
pub(super) const SIGNED: OptionSpec = OptionSpec::value(
    "signed",
    "TEXT",
    "A template for the text that the sender signs. {body}, {url} and {header:NAME} stand for those parts of the request.",
)
.with_default("{body}");
pub(super) const HASH: OptionSpec =
    OptionSpec::value("hash", "NAME", "The hash function of the HMAC: sha1, sha256 or sha512.")
        .with_default("sha256");
pub(super) const ENCODING: OptionSpec =
    OptionSpec::value("encoding", "NAME", "The encoding of the signature: hex or base64.")
        .with_default("hex");
pub(super) const TIME: OptionSpec = OptionSpec::value(
    "time",
    "header:NAME",
    "The header that contains the signature's timestamp, in seconds since 1970.",
);
pub(super) const TOLERANCE: OptionSpec =
    OptionSpec::value("tolerance", "DURATION", "The maximum age of a signature.").with_default("300s");
pub(super) const BEARER: OptionSpec = OptionSpec::flag(
    "bearer",
    "Authenticate the sender by a bearer token (Authorization: Bearer SECRET) instead of a signature.",
);
pub(super) const BASIC: OptionSpec = OptionSpec::flag(
    "basic",
    "Authenticate the sender with HTTP Basic authentication. The secret is USER:PASSWORD.",
);
pub(super) const UNSIGNED: OptionSpec = OptionSpec::flag(
    "unsigned",
    "Accept all requests without authentication. Use this only with a listener on 127.0.0.1 that is not behind a proxy.",
);

/// The options for senders without a preset, of which one is required.
const PROOFS: [&OptionSpec; 4] = [&SIGNATURE, &BEARER, &BASIC, &UNSIGNED];

/// The settings that the command line describes, without the secret.
pub(crate) fn settings(arguments: &Arguments, name: &str) -> Result<Settings, Stop> {
    let topic = arguments.value(&TOPIC)?;
    let topic = topic.ok_or_else(|| {
        Stop::Usage("--topic is missing: specify the topic that receives the events.".to_owned())
    })?;
    let proofs = PROOFS.into_iter().filter(|option| arguments.has(option)).count();
    if proofs + usize::from(arguments.has(&PRESET)) > 1 {
        let problem = "Only one of --preset, --signature, --bearer, --basic and --unsigned can be used to authenticate the sender.";
        return Err(Stop::Usage(problem.to_owned()));
    }
    let mut settings = if proofs == 1 {
        Settings::new(name, topic, proof(arguments)?)
    } else {
        Settings::of_preset(name, topic, chosen_preset(arguments, name)?)
    };
    if arguments.has(&KEY) {
        settings.key = parsed(arguments, &KEY)?;
    }
    if arguments.has(&ID) {
        settings.id = parsed(arguments, &ID)?;
    }
    let number = |option: &OptionSpec, most: usize| {
        let number = arguments.integer(option)?.unwrap_or_default();
        let number = usize::try_from(number).ok().filter(|number| (1..=most).contains(number));
        number.ok_or_else(|| Stop::Usage(format!("--{} must be from 1 to {most}.", option.name)))
    };
    if arguments.has(&MAX_BYTES) {
        settings.max_bytes = number(&MAX_BYTES, Settings::MAX_BYTES_MAX)?;
    }
    if arguments.has(&RATE) {
        settings.rate = number(&RATE, 1_000_000)? as u32;
    }
    settings.public_url = arguments.value(&PUBLIC_URL)?.map(str::to_owned);
    check_public_url(&settings)?;
    settings.verify_token = arguments.value(&VERIFY_TOKEN)?.map(str::to_owned);
    let handshake = settings.preset.map(|preset| preset.handshake);
    if settings.verify_token.is_some() && handshake != Some(Handshake::Subscription) {
        return Err(Stop::Usage("--verify-token is only for the preset meta.".to_owned()));
    }
    Ok(settings)
}

fn chosen_preset(arguments: &Arguments, name: &str) -> Result<&'static Preset, Stop> {
    let wanted = arguments.value(&PRESET)?.unwrap_or(name);
    preset(wanted).ok_or_else(|| {
        let known: Vec<&str> = PRESETS.iter().map(|preset| preset.name).collect();
        let known = known.join(", ");
        Stop::Usage(format!(
            "{wanted} is not a known sender. --preset accepts one of {known}; for any other sender, use --signature."
        ))
    })
}

fn check_public_url(settings: &Settings) -> Result<(), Stop> {
    let signs_url = matches!(&settings.proof, Proof::Signature(scheme) if scheme.signed.has_url());
    match &settings.public_url {
        None if signs_url => {
            let problem = "The sender signs the URL, which a proxy changes: set --public-url to the URL that the sender calls.";
            Err(Stop::Usage(problem.to_owned()))
        }
        Some(url) if !url.starts_with("https://") && !url.starts_with("http://") => {
            Err(Stop::Usage(format!("--public-url {url} must begin with https:// or http://.")))
        }
        _ => Ok(()),
    }
}

fn proof(arguments: &Arguments) -> Result<Proof, Stop> {
    if arguments.has(&BEARER) {
        return Ok(Proof::Bearer);
    }
    if arguments.has(&BASIC) {
        return Ok(Proof::Basic);
    }
    if arguments.has(&UNSIGNED) {
        return Ok(Proof::Unsigned);
    }
    let tolerance = arguments.value(&TOLERANCE)?.and_then(parse_duration);
    let tolerance: Option<Duration> = tolerance.filter(|tolerance| !tolerance.is_zero());
    let scheme = Scheme {
        signature: parsed(arguments, &SIGNATURE)?,
        prefix: arguments.value(&PREFIX)?.unwrap_or_default().to_owned(),
        signed: parsed(arguments, &SIGNED)?,
        hash: parsed::<Hash>(arguments, &HASH)?,
        hash_in: None,
        encoding: parsed::<Encoding>(arguments, &ENCODING)?,
        key: KeyForm::Text,
        time: if arguments.has(&TIME) { Some(parsed(arguments, &TIME)?) } else { None },
        tolerance: tolerance.ok_or_else(|| {
            Stop::Usage("--tolerance is not a valid duration; use a value such as 300s.".to_owned())
        })?,
    };
    Ok(Proof::Signature(Box::new(scheme)))
}

fn parsed<T: FromStr<Err: Display>>(arguments: &Arguments, option: &OptionSpec) -> Result<T, Stop> {
    let text = arguments.value(option)?.unwrap_or_default();
    text.parse().map_err(|error| Stop::Usage(format!("--{}: {error}.", option.name)))
}

#[cfg(test)]
mod tests {
    use ottla_cli_frame::Syntax;
    use ottla_gateway::webhook::Field;

    use super::*;

    fn settings_of(line: &str) -> Result<Settings, String> {
        let Syntax::Operands { operands, options, .. } = super::super::TOOL.syntax else {
            panic!("it has operands")
        };
        let line: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let arguments = Arguments::of_operands(operands, options, &line);
        settings(&arguments, &arguments.words()[1]).map_err(|stop| format!("{stop:?}"))
    }

    #[test]
    fn name_or_option_chooses_the_preset() {
        for line in ["create stripe -t payments", "create shop --preset stripe --topic payments"] {
            let settings = settings_of(line).unwrap();
            assert_eq!((settings.preset, settings.topic.as_str()), (preset("stripe"), "payments"));
        }
        let settings = settings_of("create github -t pushes --key header:X-GitHub-Event --rate 5").unwrap();
        assert_eq!((settings.key, settings.rate), ("header:x-github-event".parse().unwrap(), 5));
    }

    #[test]
    fn limits_fit_the_sender() {
        let limits = |line| settings_of(line).map(|settings| (settings.max_bytes, settings.rate));
        assert_eq!(limits("create github -t a"), Ok((25 << 20, 10_000)));
        assert_eq!(limits("create github -t a --max-bytes 9"), Ok((9, 10_000)));
        assert_eq!(limits("create a -t a --bearer"), Ok((1 << 20, 100)));
    }

    #[test]
    fn general_form_describes_any_sender() {
        let line = "create billing -t bills --signature header:X-Sign --signed {header:X-Time}.{body} --prefix v1= \
                    --hash sha512 --encoding base64 --time header:X-Time --tolerance 2m";
        let settings = settings_of(line).unwrap();
        let Proof::Signature(scheme) = settings.proof else { panic!("it signs") };
        assert_eq!(
            (scheme.hash, scheme.encoding, scheme.prefix.as_str()),
            (Hash::Sha512, Encoding::Base64, "v1=")
        );
        assert_eq!((scheme.tolerance, settings.id), (Duration::from_secs(120), Field::None));
    }

    #[test]
    fn wrong_lines_say_what_would_be_right() {
        for (line, problem) in [
            ("create stripe", "--topic is missing"),
            ("create shop -t a", "--preset accepts one of stripe, github,"),
            ("create a -t a --bearer --basic", "Only one of --preset"),
            ("create twilio -t a", "set --public-url to the URL"),
            ("create twilio -t a --public-url a.example", "must begin with https://"),
            ("create stripe -t a --verify-token x", "only for the preset meta"),
            ("create stripe -t a --max-bytes 0", "--max-bytes must be from 1 to 26214400."),
            ("create a -t a --signature X-Sign", "--signature: \\\"X-Sign\\\" does not specify a header"),
            (
                "create a -t a --signature header:X --signed {url}",
                "so the signature would be valid for any body",
            ),
        ] {
            let said = settings_of(line).unwrap_err();
            assert!(said.contains(problem), "{line}: {said}");
        }
    }
}
