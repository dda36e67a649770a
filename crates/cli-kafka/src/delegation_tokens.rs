//! `delegation-tokens`: creates, renews, ends and describes delegation tokens, as Kafka's `DelegationTokenCommand` does.

use std::io;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use jiff::tz::TimeZone;
use ottla_cli_frame::java::{exception_text, format_date};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool, admin_client};
use ottla_client::Admin;
use ottla_client::admin::{DelegationToken, NewDelegationToken};
use ottla_record::Timestamp;
use ottla_security::Principal;

use crate::acls::rules::principals;

pub static TOOL: Tool = Tool {
    name: "delegation-tokens",
    script: Some("kafka-delegation-tokens"),
    summary: "Create, renew, expire or describe delegation tokens.",
    description: "This tool helps to create, renew, expire, or describe delegation tokens.",
    syntax: Syntax::Options(ALL),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("String");
const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "String",
    "A properties file with admin client settings. Token operations require an authenticated connection.",
);
const CREATE: OptionSpec = OptionSpec::flag("create", "Create a delegation token.");
const DESCRIBE: OptionSpec = OptionSpec::flag(
    "describe",
    "Describe the tokens of --owner-principal, or all tokens that you have permission to see.",
);
const EXPIRE: OptionSpec =
    OptionSpec::flag("expire", "Expire a token, immediately or after --expiry-time-period.");
const EXPIRY_TIME_PERIOD: OptionSpec = OptionSpec::optional_value(
    "expiry-time-period",
    "Long",
    "With --expire: the time until the token expires, in milliseconds. -1 expires it immediately.",
)
.long();
const HMAC: OptionSpec =
    OptionSpec::optional_value("hmac", "String", "The HMAC (secret) of the token to renew or expire.");
const MAX_LIFE_TIME_PERIOD: OptionSpec = OptionSpec::optional_value(
    "max-life-time-period",
    "Long",
    "The maximum lifetime of the token in milliseconds, after which it cannot be renewed. -1 uses the broker's \
     delegation.token.max.lifetime.ms.",
)
.long();
const OWNER_PRINCIPAL: OptionSpec =
    OptionSpec::optional_value("owner-principal", "String", "The owner of the token, such as User:alice.");
const RENEW: OptionSpec = OptionSpec::flag("renew", "Renew a token to extend its expiry time.");
const RENEW_TIME_PERIOD: OptionSpec = OptionSpec::optional_value(
    "renew-time-period",
    "Long",
    "With --renew: the time until the token expires, in milliseconds. -1 uses the broker's delegation.token.expiry.time.ms.",
)
.long();
const RENEWER_PRINCIPAL: OptionSpec = OptionSpec::optional_value(
    "renewer-principal",
    "String",
    "Another user who may renew the token, such as User:alice.",
);

const ALL: &[OptionSpec] = &[
    BOOTSTRAP_SERVER,
    TIMEOUT,
    COMMAND_CONFIG,
    CREATE,
    DESCRIBE,
    EXPIRE,
    EXPIRY_TIME_PERIOD,
    HMAC,
    MAX_LIFE_TIME_PERIOD,
    OWNER_PRINCIPAL,
    RENEW,
    RENEW_TIME_PERIOD,
    RENEWER_PRINCIPAL,
];

const DATE: &str = "yyyy-MM-dd'T'HH:mm";

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    check(arguments)?;
    let admin = admin_client(arguments.value(&COMMAND_CONFIG)?, arguments.value(&BOOTSTRAP_SERVER)?)?;
    arguments.find_node(admin.client().config()).await?;
    if arguments.has(&CREATE) {
        create(&admin, arguments, console).await
    } else if arguments.has(&DESCRIBE) {
        describe(&admin, arguments, console).await
    } else {
        change_expiry(&admin, arguments, console).await
    }
}

fn check(arguments: &Arguments) -> Result<(), Stop> {
    if [&CREATE, &RENEW, &EXPIRE, &DESCRIBE].iter().filter(|option| arguments.has(option)).count() != 1 {
        let message = "Command must include exactly one action: --create, --renew, --expire or --describe";
        return Err(Stop::Usage(message.to_owned()));
    }
    arguments.require(&[&COMMAND_CONFIG])?;
    if arguments.has(&CREATE) {
        arguments.require(&[&MAX_LIFE_TIME_PERIOD])?;
    }
    if arguments.has(&RENEW) {
        arguments.require(&[&HMAC, &RENEW_TIME_PERIOD])?;
    }
    if arguments.has(&EXPIRE) {
        arguments.require(&[&HMAC, &EXPIRY_TIME_PERIOD])?;
    }
    let of_new = [&RENEWER_PRINCIPAL, &MAX_LIFE_TIME_PERIOD, &OWNER_PRINCIPAL];
    arguments.forbid(&CREATE, &[&HMAC, &RENEW_TIME_PERIOD, &EXPIRY_TIME_PERIOD])?;
    arguments.forbid(&RENEW, &of_new)?;
    arguments.forbid(&RENEW, &[&EXPIRY_TIME_PERIOD])?;
    arguments.forbid(&EXPIRE, &[&MAX_LIFE_TIME_PERIOD, &RENEW_TIME_PERIOD, &OWNER_PRINCIPAL])?;
    arguments.forbid(&DESCRIBE, &[&RENEW_TIME_PERIOD, &MAX_LIFE_TIME_PERIOD, &HMAC, &EXPIRY_TIME_PERIOD])
}

async fn create(admin: &Admin, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let renewers = principals(arguments, &RENEWER_PRINCIPAL)?;
    let lifetime_max_ms = arguments.long(&MAX_LIFE_TIME_PERIOD)?.unwrap_or(-1);
    writeln!(
        console.out(),
        "Calling create token operation with renewers :{} , max-life-time-period :{lifetime_max_ms}",
        listed(&renewers)
    )?;
    let owner = principals(arguments, &OWNER_PRINCIPAL)?.into_iter().next();
    let token = NewDelegationToken { owner, renewers, lifetime_max_ms: Some(lifetime_max_ms) };
    let token =
        admin.create_delegation_token(&token).await.map_err(|error| Stop::Message(exception_text(&error)))?;
    writeln!(console.out(), "Created delegation token with tokenId : {}", token.id)?;
    Ok(write(console, &[token], &TimeZone::system())?)
}

async fn describe(admin: &Admin, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let owners = principals(arguments, &OWNER_PRINCIPAL)?;
    match owners.is_empty() {
        true => writeln!(console.out(), "Calling describe token operation for current user.")?,
        false => writeln!(console.out(), "Calling describe token operation for owners: {}", listed(&owners))?,
    }
    let tokens = admin
        .describe_delegation_tokens(&owners)
        .await
        .map_err(|error| Stop::Message(exception_text(&error)))?;
    write!(console.out(), "Total number of tokens : {}", tokens.len())?;
    Ok(write(console, &tokens, &TimeZone::system())?)
}

/// `--renew` and `--expire`.
async fn change_expiry(admin: &Admin, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let (action, option) = match arguments.has(&RENEW) {
        true => ("renew", &RENEW_TIME_PERIOD),
        false => ("expire", &EXPIRY_TIME_PERIOD),
    };
    let text = arguments.value(&HMAC)?.unwrap_or_default();
    let hmac = BASE64_STANDARD.decode(text);
    let hmac = Bytes::from(hmac.map_err(|_| Stop::Message("--hmac is not in base64".to_owned()))?);
    let period_ms = arguments.long(option)?.unwrap_or(-1);
    writeln!(
        console.out(),
        "Calling {action} token operation with hmac :{text} , {} :{period_ms}",
        option.name
    )?;
    let expires = match action {
        "renew" => admin.renew_delegation_token(hmac, Some(period_ms)).await,
        _ => admin.expire_delegation_token(hmac, Some(period_ms)).await,
    };
    let expires = expires.map_err(|error| Stop::Message(exception_text(&error)))?;
    let date = format_date(DATE, expires.0, &TimeZone::system());
    Ok(write!(console.out(), "Completed {action} operation. New expiry date : {date}")?)
}

/// A list as Java prints it.
fn listed(principals: &[Principal]) -> String {
    format!("[{}]", principals.iter().map(Principal::as_str).collect::<Vec<_>>().join(", "))
}

fn write(console: &mut Console<'_>, tokens: &[DelegationToken], zone: &TimeZone) -> io::Result<()> {
    let mut line = |[id, hmac, owner, requester, renewers, issued, expires, latest]: [&str; 8]| {
        writeln!(
            console.out(),
            "\n{id:15} {hmac:30} {owner:15} {requester:15} {renewers:25} {issued:15} {expires:15} {latest:15}"
        )
    };
    line(["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"])?;
    for token in tokens {
        let date = |time: Timestamp| format_date(DATE, time.0, zone);
        line([
            &token.id,
            &BASE64_STANDARD.encode(&token.hmac),
            token.owner.as_str(),
            token.requester.as_str(),
            &listed(&token.renewers),
            &date(token.issued),
            &date(token.expires),
            &date(token.expires_at_latest),
        ])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_stand_in_columns() {
        let token = DelegationToken {
            id: "abc".into(),
            hmac: Bytes::from_static(b"secret"),
            owner: Principal::user("alice"),
            requester: Principal::user("bob"),
            renewers: vec![Principal::user("carol"), Principal::user("dave")],
            issued: Timestamp(0),
            expires: Timestamp(60_000),
            expires_at_latest: Timestamp(86_400_000),
        };
        let (mut out, mut err) = (Vec::new(), Vec::new());
        write(&mut Console::new(&mut out, &mut err), &[token], &TimeZone::UTC).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "\nTOKENID         HMAC                           OWNER           REQUESTER       RENEWERS                  \
             ISSUEDATE       EXPIRYDATE      MAXDATE        \n\
             \nabc             c2VjcmV0                       User:alice      User:bob        [User:carol, User:dave]   \
             1970-01-01T00:00 1970-01-01T00:01 1970-01-02T00:00\n"
        );
    }

    #[test]
    fn wrong_combinations_of_options_are_refused() {
        let check = |line: &str, expected: Option<&str>| match check(&Arguments::of_options(ALL, line)) {
            Ok(()) => assert_eq!(expected, None, "{line}"),
            Err(Stop::Usage(message)) => assert_eq!(Some(message.as_str()), expected, "{line}"),
            Err(other) => panic!("{line}: {other:?}"),
        };
        check("--command-config f --create --max-life-time-period -1", None);
        check("--command-config f --describe", None);
        check(
            "--create --describe",
            Some("Command must include exactly one action: --create, --renew, --expire or --describe"),
        );
        check("--create", Some("Missing required argument \"[command-config]\""));
        check("--command-config f --create", Some("Missing required argument \"[max-life-time-period]\""));
        check(
            "--command-config f --describe --hmac x",
            Some("Option \"[describe]\" can't be used with option \"[hmac]\""),
        );
    }
}
