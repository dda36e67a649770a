//! Carries the meaning of names to a second cluster, which would otherwise not know who was renamed or deleted before it began.
//!
//! Copied bindings wait in a table of their own, since each refresh replaces the stored state of the directory. A refresh adds the
//! pending ones to what it knows, and marks them as applied. The mark keeps a mirror from undoing what has happened here since.
//!
//! The key of a row is `binding/` and the JSON `[KIND, SPELLING, DIRECTORY, ID]`, so several clusters can disagree about a name. Its
//! value is the name in the directory, after `?` if the row is pending and `+` if it is applied.

use std::collections::{BTreeMap, BTreeSet};

use ottla_controller::image::MetadataImage;
use ottla_controller::security_tables::{RowChange, SecurityTable};
use ottla_directory::{Account, Group, Presence, Snapshot};
use ottla_mirror::bindings::{Bindings, KEY_PREFIX};
use ottla_mirror::messages::Pair;
use ottla_security::AuditEvent;
use serde_json::{from_str, json};

use super::stored;
use crate::Broker;
use crate::security::{ChangeIntent, tables};

const TABLE: SecurityTable = SecurityTable::CopiedBindings;
const PENDING: char = '?';
const APPLIED: char = '+';

/// The limits of the table. Every name that a directory allows fits a row.
const ROWS_MAX: usize = 500_000;
const ROW_BYTES_MAX: usize = 16_000;

/// What a name meant on a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Binding {
    is_group: bool,
    /// The name as ACLs and logins spell it.
    spelling: String,
    /// The name of the directory. In another one, the spelling means somebody else.
    directory: String,
    /// The SID or UUID.
    id: String,
    /// The DN of a group, or the canonical name of an account.
    name: String,
}

impl Binding {
    fn parse(key: &str, name: &str) -> Option<Self> {
        let [kind, spelling, directory, id] = from_str::<[String; 4]>(key.strip_prefix(KEY_PREFIX)?).ok()?;

        let is_group = kind == "group";
        let is_valid = !name.is_empty() && (is_group || kind == "account" && !id.is_empty());
        is_valid.then(|| Self { is_group, spelling, directory, id, name: name.to_owned() })
    }

    fn pair(&self) -> Option<Pair> {
        let kind = if self.is_group { "group" } else { "account" };
        let key = format!("{KEY_PREFIX}{}", json!([kind, self.spelling, self.directory, self.id]));
        (key.len() + self.name.len() <= ROW_BYTES_MAX)
            .then(|| Pair { key: key.into(), value: self.name.as_str().into() })
    }

    /// A backup may be old, so the account counts as gone until a refresh finds its id under this name.
    fn account(&self) -> Account {
        Account { name: self.name.clone(), is_disabled: true, id: self.id.clone(), presence: Presence::Gone }
    }

    /// The name under which a refresh looks for the account or group, if the spelling means another one here.
    fn alias(&self) -> String {
        if self.is_group { self.name.clone() } else { format!("{} {}", self.id, self.spelling) }
    }

    fn group(&self) -> Group {
        Group { dn: self.name.clone(), id: self.id.clone(), ..Group::default() }
    }

    fn means(&self, group: &Group) -> bool {
        if self.id.is_empty() { self.name == group.dn } else { self.id == group.id }
    }
}

/// The copied bindings that no refresh has applied yet.
pub(super) fn pending(image: &MetadataImage) -> impl Iterator<Item = Binding> {
    image
        .security_table(TABLE)
        .iter()
        .filter_map(|(key, value)| Binding::parse(key, value.strip_prefix(PENDING)?))
}

/// The former names of renamed accounts that only pending bindings know, each with the present name.
pub(super) fn renamed(pending: impl Iterator<Item = Binding>, snapshot: &Snapshot) -> Vec<(String, &str)> {
    let listed = snapshot.accounts.values().filter(|account| account.presence == Presence::Listed);
    let names = BTreeMap::from_iter(listed.map(|account| (&account.id, account.name.as_str())));

    let present = |binding: &Binding| names.get(&binding.id).copied().filter(|name| *name != binding.name);
    let accounts = pending.filter(|binding| !binding.is_group);
    accounts.filter_map(|binding| present(&binding).map(|name| (binding.spelling, name))).collect()
}

/// The pending bindings of one refresh.
#[derive(Debug, Default)]
pub(super) struct Adoption {
    bindings: Vec<Binding>,
    /// Those of names that mean another group or a former account on this cluster. They stay pending.
    conflicts: Vec<Binding>,
}

impl Adoption {
    /// Adds bindings to what the cluster knows `before` the refresh, which reads the groups with `group_names`.
    pub(super) fn begin(
        pending: impl Iterator<Item = Binding>,
        directory: &str,
        group_names: &[&str],
        before: &mut Snapshot,
    ) -> Self {
        let group_names = BTreeSet::from_iter(group_names.iter().copied());
        let mut adoption = Self::default();

        for binding in pending.filter(|binding| binding.directory == directory) {
            if !binding.is_group {
                let own =
                    before.accounts.entry(binding.spelling.clone()).or_insert_with(|| binding.account());
                if own.presence == Presence::Listed && own.id != binding.id {
                    *own = binding.account();
                }

                // Only an administrator of this cluster releases a name that it has seen end.
                if own.id == binding.id {
                    adoption.bindings.push(binding);
                } else {
                    before
                        .accounts
                        .insert(binding.alias(), Account { name: binding.alias(), ..binding.account() });
                    adoption.conflicts.push(binding);
                }
            } else if group_names.contains(binding.spelling.as_str()) {
                let own = before.groups.entry(binding.spelling.clone()).or_default();
                if own.dn.is_empty() {
                    *own = binding.group();
                }

                if binding.means(own) {
                    adoption.bindings.push(binding);
                } else {
                    before.groups.entry(binding.alias()).or_insert_with(|| binding.group());
                    adoption.conflicts.push(binding);
                }
            }
        }
        adoption
    }

    /// The further groups that the refresh must read.
    pub(super) fn group_names(&self) -> impl Iterator<Item = &str> {
        self.conflicts.iter().filter(|binding| binding.is_group).map(|binding| binding.name.as_str())
    }

    /// Leaves each disputed name of a group only its denials, for both groups, and removes the aliases.
    pub(super) fn finish(&mut self, group_names: &[&str], snapshot: &mut Snapshot) {
        for binding in &self.conflicts {
            if !binding.is_group {
                snapshot.accounts.remove(&binding.alias());
                continue;
            }
            let Some(other) = snapshot.groups.get(&binding.name).cloned() else { continue };
            let Some(own) = snapshot.groups.get_mut(&binding.spelling) else { continue };

            if (&own.dn, &own.id) == (&other.dn, &other.id) {
                self.bindings.push(binding.clone());
            } else if !other.members.is_empty() || !other.doubtful.is_empty() {
                own.doubtful.append(&mut own.members);
                own.doubtful.extend(other.members.into_iter().chain(other.doubtful));
                own.problem = format!(
                    "the name refers to {} in this cluster and to {} in copied ACLs, so only its DENY \
                     ACLs apply, to both groups",
                    own.dn, other.dn
                );
            }
        }

        for name in self.group_names().filter(|name| !group_names.contains(name)) {
            snapshot.groups.remove(name);
        }
    }

    /// The changes that mark the bindings as applied. They must follow those that store the refresh.
    pub(super) fn changes(&self) -> impl Iterator<Item = RowChange> {
        let pairs = self.bindings.iter().filter_map(Binding::pair);
        pairs.map(|pair| TABLE.change(&pair.key, Some(&format!("{APPLIED}{}", pair.value))))
    }
}

/// The bindings for a cluster that copies this one's ACLs.
pub fn describe_bindings(broker: &Broker) -> Bindings {
    let directory = broker.identities.directory.as_ref().map(|directory| directory.name());
    describe(&broker.metadata.image(), directory.as_deref())
}

/// Of the accounts that still have their names, only those of ACLs are included: backups would otherwise grow with the logins.
fn describe(image: &MetadataImage, directory: Option<&str>) -> Bindings {
    let snapshot = directory.map(|_| stored::read(image)).unwrap_or_default();
    let binding = |is_group, spelling: &str, id: &str, name: &str| Binding {
        is_group,
        spelling: spelling.to_owned(),
        directory: directory.unwrap_or_default().to_owned(),
        id: id.to_owned(),
        name: name.to_owned(),
    };

    let users =
        image.acls().rules().filter_map(|rule| Some(rule.principal.strip_prefix("User:")?.to_owned()));
    let named = BTreeSet::from_iter(users.filter_map(|user| Some(&snapshot.accounts.get(&user)?.id)));
    let is_needed = |account: &Account| account.presence != Presence::Listed || named.contains(&account.id);
    let accounts =
        snapshot.accounts.iter().filter(|(_, account)| !account.id.is_empty() && is_needed(account));
    let accounts = accounts.map(|(spelling, account)| binding(false, spelling, &account.id, &account.name));
    let groups = snapshot.groups.iter().filter(|(_, group)| !group.dn.is_empty());
    let groups = groups.map(|(name, group)| binding(true, name, &group.id, &group.dn));

    let mut keys = BTreeSet::new();
    let pairs = accounts.chain(groups).chain(pending(image)).filter_map(|binding| binding.pair());
    Bindings { pairs: pairs.filter(|pair| keys.insert(pair.key.clone())).collect() }
}

/// Stores the bindings of another cluster. If a client has sent them, `event` goes to the audit log.
///
/// # Errors
///
/// No controller stores them, or they are too many.
pub async fn copy_bindings(
    broker: &Broker,
    bindings: &Bindings,
    event: Option<AuditEvent>,
) -> Result<(), String> {
    let changes = changes(&broker.metadata.image(), bindings)?;
    let intent = match event.filter(|_| !changes.is_empty()) {
        Some(event) => Some((ChangeIntent::begin(broker, event.clone()).await?, event)),
        None => None,
    };

    for part in tables::parts(&changes) {
        tables::update(&broker.controller, part).await.map_err(|error| error.to_string())?;
    }

    if let Some((intent, event)) = intent {
        intent.finish(vec![event]).await;
    }
    Ok(())
}

/// The rows that are new. A cluster forgets a group with its last ACL, so such a row becomes pending again.
fn changes(image: &MetadataImage, bindings: &Bindings) -> Result<Vec<RowChange>, String> {
    let table = image.security_table(TABLE);
    let change = |binding: Binding| {
        let pair = binding.pair()?;
        let is_forgotten = |row: &str| {
            row.starts_with(APPLIED) && binding.is_group && !stored::has_group(image, &binding.spelling)
        };
        let is_new = table.get(&pair.key).is_none_or(|row| is_forgotten(row));
        is_new.then(|| TABLE.change(&pair.key, Some(&format!("{PENDING}{}", pair.value))))
    };
    let bindings = bindings.pairs.iter().filter_map(|pair| Binding::parse(&pair.key, &pair.value));
    let changes = Vec::from_iter(bindings.filter_map(change));

    let added = changes.iter().filter(|change| !table.contains_key(&change.key)).count();
    if table.len() + added > ROWS_MAX {
        return Err(format!(
            "the cluster would exceed its limit of {ROWS_MAX} mappings from user and group names to LDAP \
             entries that are copied from other clusters"
        ));
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BANK: &str = "bank.example";

    fn store(image: &mut MetadataImage, changes: impl IntoIterator<Item = RowChange>) {
        changes.into_iter().for_each(|change| image.replay(&change.record().record).unwrap());
    }

    fn account(name: &str, id: &str, presence: Presence) -> (String, Account) {
        let is_disabled = presence != Presence::Listed;
        (name.to_owned(), Account { name: name.to_owned(), is_disabled, id: id.to_owned(), presence })
    }

    fn group(dn: &str, id: &str, members: &[&str]) -> Group {
        let members = members.iter().map(|&name| name.to_owned()).collect();
        Group { dn: dn.to_owned(), id: id.to_owned(), members, ..Group::default() }
    }

    /// The bindings of a cluster on which `ann` and `temps` were renamed, and a second cluster that has copied them.
    fn copied() -> (Bindings, MetadataImage) {
        let snapshot = Snapshot {
            accounts: [account("ann", "1", Presence::Reused), account("bob", "2", Presence::Listed)].into(),
            groups: [
                ("temps".to_owned(), group("cn=externals", "7", &["bob"])),
                ("typo".to_owned(), Group::default()),
            ]
            .into(),
            ..Snapshot::default()
        };
        let mut source = MetadataImage::default();
        store(&mut source, stored::changes(&MetadataImage::default(), &snapshot, 1));
        let bindings = describe(&source, Some(BANK));

        let mut target = MetadataImage::default();
        store(&mut target, changes(&MetadataImage::default(), &bindings).unwrap());
        (bindings, target)
    }

    #[test]
    fn second_cluster_learns_former_names() {
        let (bindings, target) = copied();
        let mut before =
            Snapshot { accounts: [account("ann", "3", Presence::Listed)].into(), ..Snapshot::default() };

        Adoption::begin(pending(&target), BANK, &["temps"], &mut before);

        assert_eq!(before.accounts, [account("ann", "1", Presence::Gone)].into());
        assert_eq!(before.groups, [("temps".to_owned(), group("cn=externals", "7", &[]))].into());
        assert_eq!(describe(&target, None), bindings);
    }

    #[test]
    fn bindings_of_another_directory_change_nothing() {
        let mut before = Snapshot::default();

        let adoption = Adoption::begin(pending(&copied().1), "shop.example", &["temps"], &mut before);

        assert_eq!((before, adoption.changes().count()), (Snapshot::default(), 0));
    }

    #[test]
    fn account_is_applied_once_and_group_while_it_has_acls() {
        let (bindings, mut target) = copied();
        let early = Adoption::begin(pending(&target), BANK, &[], &mut Snapshot::default());
        store(&mut target, early.changes());
        assert_eq!(Vec::from_iter(pending(&target).map(|binding| binding.spelling)), ["temps"]);
        assert_eq!(changes(&target, &bindings), Ok(Vec::new()));

        let mut snapshot = Snapshot::default();
        let late = Adoption::begin(pending(&target), BANK, &["temps"], &mut snapshot);
        store(&mut target, late.changes());
        assert_eq!(changes(&target, &bindings).unwrap().len(), 1);

        store(&mut target, stored::changes(&MetadataImage::default(), &snapshot, 1));
        assert_eq!(changes(&target, &bindings), Ok(Vec::new()));
    }

    #[test]
    fn name_can_be_the_former_one_of_two_accounts() {
        let target = copied().1;
        let own = account("ann", "0", Presence::Gone);
        let mut snapshot = Snapshot { accounts: [own.clone()].into(), ..Snapshot::default() };
        let mut adoption = Adoption::begin(pending(&target), BANK, &[], &mut snapshot);
        assert!(snapshot.accounts.values().any(|account| account.id == "1"));
        let moved = account("anne", "1", Presence::Listed);
        snapshot.accounts.extend([moved.clone()]);

        adoption.finish(&[], &mut snapshot);

        assert_eq!((&snapshot.accounts, adoption.changes().count()), (&[own, moved].into(), 0));
        assert_eq!(renamed(pending(&target), &snapshot), [("ann".to_owned(), "anne")]);
    }

    #[test]
    fn disputed_name_denies_both_groups() {
        let own = ("temps".to_owned(), group("cn=temps", "8", &["eve"]));
        let mut snapshot = Snapshot { groups: [own].into(), ..Snapshot::default() };
        let mut adoption = Adoption::begin(pending(&copied().1), BANK, &["temps"], &mut snapshot);
        assert_eq!(Vec::from_iter(adoption.group_names()), ["cn=externals"]);
        snapshot.groups.insert("cn=externals".to_owned(), group("cn=externals", "7", &["bob", "eve"]));

        adoption.finish(&["temps"], &mut snapshot);

        let [temps] = Vec::from_iter(snapshot.groups.values())[..] else { panic!("{snapshot:?}") };
        assert_eq!((temps.members.len(), &temps.doubtful), (0, &["bob", "eve"].map(str::to_owned).into()));
        assert!(temps.problem.contains("cn=externals"), "{}", temps.problem);
        assert_eq!(adoption.changes().count(), 1);
    }

    #[test]
    fn malformed_bindings_are_left_out() {
        let long = "a".repeat(ROW_BYTES_MAX);
        let pairs = [
            (r#"binding/["role","a","d","1"]"#, "a"),
            (r#"binding/["group","a","d","1"]"#, ""),
            (r#"binding/["account","a","d",""]"#, "a"),
            (r#"binding/["account","a","d","1"]"#, &long),
            ("binding/a", "a"),
        ];
        let pairs = pairs.map(|(key, value)| Pair { key: key.into(), value: value.into() }).into();

        assert_eq!(changes(&MetadataImage::default(), &Bindings { pairs }), Ok(Vec::new()));
    }
}
