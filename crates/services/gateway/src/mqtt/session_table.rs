//! Which connection has which client, and what stays of each client: the content of the topic of sessions.
//!
//! A new connection claims its client by a record, whose offset is the claim's number. All nodes read all claims in the same order, so
//! they agree on the newest, and the node of an older one closes that connection. Sessions are stored under the number of their
//! connection: what an old connection writes late does not replace what the new one has written.
//!
//! Each claim has a key of its own, whose tombstone is the connection's last record. So the next connection knows when session and will
//! are written, and a late tombstone removes no later claim.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::num::NonZeroU16;

use serde_json::Value;

use super::claim::{Claim, ClaimState};
use super::stored_session::StoredSession;

/// What a record of the topic is about: its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionKey {
    /// `connection:NAME:CLIENT`: the claim of a connection. No other connection has this name.
    Connection(String, String),
    /// `claim:CLIENT`: the same, as earlier versions wrote it.
    Claim(String),
    /// `session:NUMBER:CLIENT`: what stays of this connection.
    Session(i64, String),
    /// `received:IDENTIFIER:CLIENT`: a message of QoS 2 is in Kafka, but the client may repeat it.
    Received(NonZeroU16, String),
}

impl fmt::Display for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connection(name, client) => write!(f, "connection:{name}:{client}"),
            Self::Claim(client) => write!(f, "claim:{client}"),
            Self::Session(number, client) => write!(f, "session:{number}:{client}"),
            Self::Received(packet_id, client) => write!(f, "received:{packet_id}:{client}"),
        }
    }
}

impl SessionKey {
    /// Reads a record's key. None if a later version has written it.
    pub fn read(key: &[u8]) -> Option<Self> {
        let (kind, rest) = str::from_utf8(key).ok()?.split_once(':')?;
        match kind {
            "connection" => {
                let (name, client) = rest.split_once(':')?;
                Some(Self::Connection(name.to_owned(), client.to_owned()))
            }
            "claim" => Some(Self::Claim(rest.to_owned())),
            "session" => {
                let (number, client) = rest.split_once(':')?;
                Some(Self::Session(number.parse().ok()?, client.to_owned()))
            }
            "received" => {
                let (packet_id, client) = rest.split_once(':')?;
                Some(Self::Received(packet_id.parse().ok()?, client.to_owned()))
            }
            _ => None,
        }
    }
}

/// A claim whose tombstone has not been read.
#[derive(Debug, Clone, PartialEq)]
pub struct OpenClaim {
    /// The key of its record.
    pub key: SessionKey,
    /// The offset of its record.
    pub number: i64,
    /// What the record says.
    pub claim: Claim,
    state: ClaimState,
}

/// The content of the topic.
#[derive(Debug, Default)]
pub struct SessionTable {
    /// The open claims of each client, oldest first.
    claims: HashMap<String, Vec<OpenClaim>>,
    clients: HashMap<String, Client>,
}

#[derive(Debug, Default)]
struct Client {
    /// Sessions by the numbers of their connections. The last one counts.
    sessions: BTreeMap<i64, StoredSession>,
    /// Messages of QoS 2 that the client may repeat.
    received: BTreeSet<NonZeroU16>,
}

impl SessionTable {
    /// Takes the next record of the topic. Returns the client if its claims have changed.
    pub fn replay(&mut self, offset: i64, key: &[u8], value: Option<&[u8]>) -> Option<String> {
        let json: Option<Value> = value.and_then(|value| serde_json::from_slice(value).ok());
        let key = SessionKey::read(key)?;
        match &key {
            SessionKey::Connection(_, name) | SessionKey::Claim(name) => {
                self.replay_claim(name, &key, offset, json.as_ref().and_then(Claim::from_json));
                return Some(name.clone());
            }
            SessionKey::Session(number, name) => {
                let client = self.clients.entry(name.clone()).or_default();
                match json.as_ref().and_then(StoredSession::from_json) {
                    Some(session) => client.sessions.insert(*number, session),
                    None => client.sessions.remove(number),
                };
                self.forget_if_empty(name);
            }
            SessionKey::Received(packet_id, name) => {
                let received = &mut self.clients.entry(name.clone()).or_default().received;
                match value {
                    Some(_) => received.insert(*packet_id),
                    None => received.remove(packet_id),
                };
                self.forget_if_empty(name);
            }
        }
        None
    }

    fn replay_claim(&mut self, client: &str, key: &SessionKey, number: i64, claim: Option<Claim>) {
        let claims = self.claims.entry(client.to_owned()).or_default();
        claims.retain(|open| open.key != *key);
        if let Some(claim) = claim {
            for former in claims.iter_mut().filter(|former| former.state == ClaimState::Newest) {
                former.state = if claim.clean_start { ClaimState::Discarded } else { ClaimState::Resumed };
            }
            // Nearly all clients have one claim.
            claims.reserve_exact(1);
            claims.push(OpenClaim { key: key.clone(), number, claim, state: ClaimState::Newest });
        } else if claims.is_empty() {
            self.claims.remove(client);
        }
    }

    fn forget_if_empty(&mut self, name: &str) {
        if self
            .clients
            .get(name)
            .is_some_and(|client| client.sessions.is_empty() && client.received.is_empty())
        {
            self.clients.remove(name);
        }
    }

    fn claims(&self, client: &str) -> &[OpenClaim] {
        self.claims.get(client).map_or(&[], Vec::as_slice)
    }

    /// What has become of a claim that has been read.
    pub fn state(&self, client: &str, number: i64) -> ClaimState {
        let open = self.claims(client).iter().find(|open| open.number == number);
        open.map_or(ClaimState::Ended, |open| open.state)
    }

    /// The open claims of a client before this one.
    pub fn former_claims(&self, client: &str, number: i64) -> impl Iterator<Item = &OpenClaim> {
        self.claims(client).iter().filter(move |open| open.number < number)
    }

    /// The open claims of all clients.
    pub fn all_claims(&self) -> impl Iterator<Item = (&str, &OpenClaim)> {
        self.claims.iter().flat_map(|(client, claims)| claims.iter().map(move |open| (client.as_str(), open)))
    }

    /// The user that has a connection or a session with this client id.
    pub fn owner(&self, client: &str, now_ms: i64) -> Option<&str> {
        match self.claims(client).last() {
            Some(open) if open.claim.owner.is_some() => open.claim.owner.as_deref(),
            _ => self.sessions(client).0.filter(|session| !session.has_expired(now_ms))?.owner.as_deref(),
        }
    }

    /// The client's newest session, and the numbers of all that are stored.
    pub fn sessions(&self, client: &str) -> (Option<&StoredSession>, Vec<i64>) {
        let Some(client) = self.clients.get(client) else { return (None, Vec::new()) };
        (client.sessions.values().next_back(), client.sessions.keys().copied().collect())
    }

    /// The newest session of each client.
    pub fn all_sessions(&self) -> impl Iterator<Item = (&str, &StoredSession)> {
        self.clients
            .iter()
            .filter_map(|(name, client)| Some((name.as_str(), client.sessions.values().next_back()?)))
    }

    /// The messages of QoS 2 that the client may repeat.
    pub fn received(&self, client: &str) -> Vec<NonZeroU16> {
        self.clients.get(client).into_iter().flat_map(|client| &client.received).copied().collect()
    }

    /// The clients without a connection whose newest session has expired.
    pub fn expired(&self, now_ms: i64) -> Vec<String> {
        let expired = self.all_sessions().filter(|(_, session)| session.has_expired(now_ms));
        expired
            .filter(|(name, _)| !self.claims.contains_key(*name))
            .map(|(name, _)| name.to_owned())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claim(owner: Option<&str>, clean_start: bool) -> Option<Value> {
        let (run, owner) = ("r1".to_owned(), owner.map(str::to_owned));
        Some(Claim { node: 1, run, owner, clean_start, keeps_session: true, will: None }.to_json())
    }

    fn table(records: &[(&str, Option<Value>)]) -> SessionTable {
        let mut table = SessionTable::default();
        for (offset, (key, value)) in (0..).zip(records) {
            let value = value.as_ref().map(Value::to_string);
            table.replay(offset, key.as_bytes(), value.as_deref().map(str::as_bytes));
        }
        table
    }

    fn session(last_packet_id: u16, ended_at_ms: Option<i64>) -> Option<Value> {
        Some(StoredSession { last_packet_id, ended_at_ms, ..StoredSession::default() }.to_json())
    }

    #[test]
    fn keys_with_colons_in_names() {
        let id = NonZeroU16::new(9).unwrap();
        for key in [
            SessionKey::Connection("r1-7".to_owned(), "a:b".to_owned()),
            SessionKey::Claim("a:b".to_owned()),
            SessionKey::Session(7, ":".to_owned()),
            SessionKey::Received(id, "c:1".to_owned()),
        ] {
            assert_eq!(SessionKey::read(key.to_string().as_bytes()), Some(key));
        }
        assert_eq!(SessionKey::read(b"later:x"), None);
    }

    #[test]
    fn late_records_of_an_old_connection() {
        let table = table(&[
            ("connection:a:c", claim(None, false)),
            ("connection:b:c", claim(None, false)),
            ("session:1:c", session(20, None)),
            ("session:0:c", session(10, Some(5))),
            ("connection:a:c", None),
        ]);
        let (newest, numbers) = table.sessions("c");
        assert_eq!((newest.unwrap().last_packet_id, numbers), (20, vec![0, 1]));
        assert_eq!([table.state("c", 0), table.state("c", 1)], [ClaimState::Ended, ClaimState::Newest]);
    }

    #[test]
    fn claim_stays_replaced_after_the_later_one_has_ended() {
        for (clean_start, expected) in [(false, ClaimState::Resumed), (true, ClaimState::Discarded)] {
            let table = table(&[
                ("connection:a:c", claim(None, false)),
                ("connection:b:c", claim(None, clean_start)),
                ("connection:b:c", None),
                ("connection:d:c", claim(None, !clean_start)),
            ]);
            assert_eq!(table.state("c", 0), expected);
        }
    }

    #[test]
    fn former_claims_of_both_forms() {
        let mut table = table(&[
            ("claim:c", claim(None, false)),
            ("claim:c", claim(None, false)),
            ("connection:a:c", claim(None, false)),
            ("connection:b:c", claim(None, false)),
        ]);
        let former =
            |table: &SessionTable| table.former_claims("c", 3).map(|open| open.number).collect::<Vec<_>>();
        assert_eq!(former(&table), [1, 2]);
        assert_eq!(table.replay(4, b"claim:c", None).as_deref(), Some("c"));
        assert_eq!(former(&table), [2]);
    }

    #[test]
    fn client_id_belongs_to_a_user_until_the_session_expires() {
        let owner = Some("ann".to_owned());
        let owned =
            StoredSession { owner, ended_at_ms: Some(0), expires_after: 1, ..StoredSession::default() };
        let table = table(&[
            ("session:0:away", Some(owned.to_json())),
            ("connection:a:connected", claim(Some("bob"), true)),
            ("session:0:unowned", session(1, None)),
        ]);
        assert_eq!([table.owner("away", 999), table.owner("away", 1000)], [Some("ann"), None]);
        assert_eq!([table.owner("connected", 0), table.owner("unowned", 0)], [Some("bob"), None]);
    }

    #[test]
    fn messages_that_the_client_may_repeat() {
        let mut table = table(&[("received:7:c", Some(json!({}))), ("received:9:c", Some(json!({})))]);
        table.replay(2, b"received:7:c", None);
        assert_eq!(table.received("c"), [NonZeroU16::new(9).unwrap()]);
        assert_eq!(table.received("d"), []);
    }

    #[test]
    fn ended_clients_leave_nothing() {
        let mut table =
            table(&[("connection:a:c", claim(None, false)), ("session:0:c", session(1, Some(5)))]);
        assert!(table.expired(5).is_empty(), "the client is connected");
        table.replay(2, b"connection:a:c", None);
        assert_eq!(table.expired(5), ["c"]);
        table.replay(3, b"session:0:c", None);
        assert!(table.clients.is_empty() && table.claims.is_empty());
    }
}
