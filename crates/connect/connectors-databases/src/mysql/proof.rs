//! What shows that a server's log is still the one that a stored position means.
//!
//! A server that is restored from a copy uses the same files, positions and numbers of transactions again. So positions name the
//! server, and an event of its log with the time at which it was written.

use std::fmt;

use bytestring::ByteString;

use super::binlog::Header;
use super::chunk::LogPlace;
use super::position::Position;
use super::start::ServerFacts;

/// The value of `ottla.log` in offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Proof {
    /// See [`ServerFacts::identity`].
    pub(super) server: ByteString,
    /// None if the last transaction came from another server, so that its number is the proof. Replicas are rebuilt at will.
    pub(super) landmark: Option<Landmark>,
}

/// An event that the log must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Landmark {
    pub(super) place: LogPlace,
    pub(super) seconds: u32,
    /// The file has at least so many bytes.
    pub(super) size: u64,
}

/// What the facts of a server say of a stored position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Finding {
    /// Nothing speaks against it.
    Fits,
    /// It fits if the log has this event.
    Depends(Landmark),
    /// The log is another, for this reason.
    Differs(&'static str),
}

pub(super) const WENT_BACK: &str =
    "the server's binlog went back or diverged, for example after a restore from a backup";
const OTHER_SERVER: &str = "a different server is responding, for example after a failover, and without GTIDs the stored position is not valid on that server";

impl Landmark {
    /// None if the event is in no file.
    pub(super) fn of(file: ByteString, header: &Header) -> Option<Self> {
        Some(Self {
            place: LogPlace { file, position: header.start()? },
            seconds: header.seconds,
            size: header.end,
        })
    }
}

impl Proof {
    /// None if the position has none, as those of Debezium.
    pub(super) fn of(position: &Position) -> Option<Self> {
        let mut parts = position.proof.as_ref()?.splitn(5, ',');
        let server = parts.next()?.into();
        let mut landmark = || {
            let seconds = parts.next()?.parse().ok()?;
            let (position, size) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            Some(Landmark { place: LogPlace { file: parts.next()?.into(), position }, seconds, size })
        };
        Some(Self { server, landmark: landmark() })
    }

    pub(super) fn finding(self, facts: &ServerFacts, stored: &Position) -> Finding {
        let is_same = self.server == facts.identity;
        if !is_same && stored.gtids.is_some() {
            return Finding::Fits;
        }
        let unproven = if is_same { Finding::Fits } else { Finding::Differs(OTHER_SERVER) };
        let Some(landmark) = self.landmark else { return unproven };
        match facts.files.iter().find(|(file, _)| *file == *landmark.place.file) {
            Some((_, size)) if *size < landmark.size => {
                Finding::Differs(if is_same { WENT_BACK } else { OTHER_SERVER })
            }
            // Servers send from no position beyond 32 bits.
            Some((_, size)) if *size > u32::MAX.into() => unproven,
            Some(_) => Finding::Depends(landmark),
            None if is_same
                && facts.files.last().is_some_and(|(last, _)| is_later(&landmark.place.file, last)) =>
            {
                Finding::Differs(WENT_BACK)
            }
            None => unproven,
        }
    }
}

fn is_later(file: &str, other: &str) -> bool {
    let parts = |file: &str| {
        let (stem, number) = file.rsplit_once('.')?;
        Some((stem.to_owned(), number.parse::<u64>().ok()?))
    };
    parts(file).zip(parts(other)).is_some_and(|(file, other)| file.0 == other.0 && file.1 > other.1)
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.server)?;
        let Some(Landmark { place, seconds, size }) = &self.landmark else { return Ok(()) };
        write!(f, ",{seconds},{},{size},{}", place.position, place.file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn landmark() -> Landmark {
        Landmark { place: LogPlace { file: "a,b.000002".into(), position: 400 }, seconds: 9, size: 442 }
    }

    fn finding(server: &str, file: &str, size: u64, gtids: Option<&str>) -> Finding {
        let proof = Proof { server: "1".into(), landmark: Some(landmark()) };
        let stored = Position {
            proof: Some(proof.to_string().into()),
            gtids: gtids.map(Into::into),
            ..Position::default()
        };
        let facts = ServerFacts {
            identity: server.into(),
            files: vec![(file.to_owned(), size)],
            ..ServerFacts::default()
        };
        Proof::of(&Position::read(&stored.write())).unwrap().finding(&facts, &stored)
    }

    #[test]
    fn restored_server() {
        let gtids = Some("0-1-5");
        assert_eq!(finding("1", "a,b.000001", 900, gtids), Finding::Differs(WENT_BACK));
        assert_eq!(finding("1", "a,b.000002", 441, gtids), Finding::Differs(WENT_BACK));
        assert_eq!(finding("1", "a,b.000002", 900, gtids), Finding::Depends(landmark()));
        assert_eq!(finding("1", "a,b.000003", 4, gtids), Finding::Fits);
    }

    #[test]
    fn failover_needs_gtids() {
        assert_eq!(finding("2", "a,b.000001", 4, Some("0-1-5")), Finding::Fits);
        assert_eq!(finding("2", "a,b.000003", 4, None), Finding::Differs(OTHER_SERVER));
        assert_eq!(finding("2", "a,b.000002", 900, None), Finding::Depends(landmark()));
    }
}
