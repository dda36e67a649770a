//! The thread that reads the directory again and again, gives the result to the authorizer, and stores it in the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{io, thread};

use ottla_controller::image::MetadataImage;
use ottla_directory::{Account, Presence, Snapshot};
use ottla_quorum::ControllerHandle;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_security::{AccessRule, AccessRules, Permission, Principal};
use tracing::{error, info, warn};

use super::bindings::{self, Adoption};
use super::{DirectoryState, NodeDirectory, people, stored};
use crate::Broker;
use crate::security::{AccessControl, tables};

/// How long the start of a node waits for the first refresh.
const START_WAIT_MAX: Duration = Duration::from_secs(60);

/// The broker with the lowest id stores what it reads. Another one does so after this many refreshes with differences.
const DIFFERENCES_MAX: u32 = 3;

struct Follower {
    access: Option<Arc<AccessControl>>,
    metadata: Arc<MetadataCache>,
    config: Arc<DynamicConfig>,
    controller: ControllerHandle,
    runtime: tokio::runtime::Runtime,
    differences: u32,
    /// Whether the log says that the last snapshot could not be stored.
    has_warned: bool,
    /// The groups that this node has read, as long as the cluster stores them.
    own_groups: BTreeSet<String>,
    /// The bindings of other clusters that the last snapshot has taken over.
    adoption: Adoption,
}

impl NodeDirectory {
    pub(in crate::security) fn follow(self: &Arc<Self>, broker: &Broker) -> io::Result<()> {
        let Some(woken) = self.woken.lock().take() else { return Ok(()) };
        let follower = Follower {
            access: broker.access.clone(),
            metadata: Arc::clone(&broker.metadata),
            config: Arc::clone(&broker.dynamic_config),
            controller: broker.controller.clone(),
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()?,
            differences: 0,
            has_warned: false,
            own_groups: BTreeSet::new(),
            adoption: Adoption::default(),
        };
        follower.apply(self, follower.last_known(self), true);

        let directory = Arc::downgrade(self);
        let (first, refreshed) = mpsc::channel();
        thread::Builder::new()
            .name("ottla-ldap".to_owned())
            .spawn(move || follower.run(&directory, &woken, first))?;

        // Clients that came before the groups would be denied, which most of them do not survive.
        let _ = refreshed.recv_timeout(START_WAIT_MAX);
        Ok(())
    }
}

impl Follower {
    fn run(mut self, directory: &Weak<NodeDirectory>, woken: &Receiver<()>, first: mpsc::Sender<()>) {
        let mut first = Some(first);
        while let Some(directory) = directory.upgrade() {
            let interval =
                Duration::from_millis(directory.config.keys.company.ldap_refresh_ms.unsigned_abs());
            let start = Instant::now();
            self.refresh(&directory);
            let duration = start.elapsed();

            drop(first.take());
            self.store(&directory);
            drop(directory);

            // A stream of new ACLs must not keep the directory busy.
            let pause = duration.min(interval);
            thread::sleep(pause);
            if woken.recv_timeout(interval - pause) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }

    fn rules(&self) -> Arc<AccessRules> {
        self.access.as_ref().and_then(|access| access.authorizer().rules().cloned()).unwrap_or_default()
    }

    /// This node's last result, or a later one of another node.
    fn last_known(&self, directory: &NodeDirectory) -> DirectoryState {
        let own = DirectoryState::clone(&directory.state());
        let image = self.metadata.image();

        match stored::time_ms(&image) {
            read_ms if read_ms > own.read_ms => {
                DirectoryState { snapshot: Arc::new(stored::read(&image)), read_ms, ..own }
            }
            _ => own,
        }
    }

    fn refresh(&mut self, directory: &NodeDirectory) {
        let known = self.last_known(directory);
        let now_ms = directory.clock.now_ms();

        // The library panics at some malformed answers.
        let read = catch_unwind(AssertUnwindSafe(|| self.read(directory, &known.snapshot, now_ms)));
        match read.unwrap_or_else(|_| Err("the LDAP directory sent a malformed response".to_owned())) {
            Ok((snapshot, adoption)) => {
                self.adoption = adoption;
                log_news(&known, &snapshot);
                self.apply(
                    directory,
                    DirectoryState {
                        snapshot: Arc::new(snapshot),
                        read_ms: Some(now_ms),
                        failure: None,
                        ..known
                    },
                    false,
                );
            }
            Err(failure) => {
                if known.failure.as_ref() != Some(&failure) {
                    error!("{failure}; the last known group memberships remain in use");
                }
                self.apply(directory, DirectoryState { failure: Some(failure), ..known }, true);
            }
        }
    }

    fn read(
        &self,
        directory: &NodeDirectory,
        known: &Snapshot,
        now_ms: i64,
    ) -> Result<(Snapshot, Adoption), String> {
        let rules = self.rules();
        let image = self.metadata.image();
        let mut users = cluster_names(directory, &rules, &image);
        users.retain(|name| !directory.local.reserves(name));

        // What the cluster has stored goes first, so that a name means the same group on all nodes.
        let mut before = stored::read(&image);
        before.groups.retain(|_, group| !group.dn.is_empty());
        for (name, group) in &known.groups {
            before.groups.entry(name.clone()).or_insert_with(|| group.clone());
        }
        let seen = directory.seen.lock().accounts.clone();
        add_own_accounts(&mut before.accounts, known.accounts.iter().chain(&seen));
        before.strangers.extend(known.strangers.iter().cloned());

        let named = group_names(directory, &rules);
        let mut adoption = Adoption::begin(bindings::pending(&image), &directory.name(), &named, &mut before);

        // A deleted account stays disabled, until the cluster takes its name.
        before.accounts.retain(|name, _| !directory.local.reserves(name));

        let config = self.config.current();
        let keys = &config.keys.company;
        let read = directory.directory.read(
            &Vec::from_iter(named.iter().copied().chain(adoption.group_names())),
            &users,
            &before,
            &keys.identity_reused_names,
            now_ms,
        );
        let mut snapshot = read.map_err(|error| error.to_string())?;
        adoption.finish(&named, &mut snapshot);

        // Only the provider knows the groups of its tokens.
        if keys.groups_claim.is_none() {
            report_idle_denials(&mut snapshot, &rules);
        }
        Ok((snapshot, adoption))
    }

    /// With `is_stale`, the members of groups that the snapshot lacks cannot be found out.
    fn apply(&self, directory: &NodeDirectory, mut state: DirectoryState, is_stale: bool) {
        let rules = self.rules();
        let mut unread = group_names(directory, &rules);
        unread.retain(|name| is_stale && !state.snapshot.groups.contains_key(*name));

        let image = self.metadata.image();
        let names = cluster_names(directory, &rules, &image);
        let renamed = bindings::renamed(bindings::pending(&image), &state.snapshot);
        let reserves = |name: &str| directory.local.reserves(name);
        state.people = Arc::new(people::join(&state.snapshot, &renamed, &names, reserves, &unread));
        self.access.iter().for_each(|access| access.set_people(Arc::clone(&state.people)));
        let snapshot = Arc::clone(&state.snapshot);
        directory.state.store(Arc::new(state));
        directory.seen.lock().names.retain(|name| !snapshot.accounts.contains_key(name));
    }

    fn store(&mut self, directory: &NodeDirectory) {
        let state = directory.state();
        let image = self.metadata.image();
        let config = &directory.config;
        let Some(read_ms) = state.read_ms.filter(|_| state.failure.is_none() && config.process_roles.broker)
        else {
            return;
        };

        // The console's roles on another node may name further groups.
        let Snapshot { mut groups, mut disabled_members, .. } = stored::read(&image);
        self.own_groups.retain(|name| groups.remove(name).is_some());
        self.own_groups.extend(state.snapshot.groups.keys().cloned());
        groups.retain(|name, _| !state.snapshot.groups.contains_key(name));
        disabled_members.retain(|user| {
            groups.values().any(|group| group.members.contains(user) || group.doubtful.contains(user))
        });

        groups.extend(state.snapshot.groups.clone());
        disabled_members.extend(state.snapshot.disabled_members.iter().cloned());
        let snapshot = Snapshot { groups, disabled_members, ..Snapshot::clone(&state.snapshot) };

        let mut changes = stored::changes(&image, &snapshot, read_ms);
        changes.extend(self.adoption.changes());
        self.differences = if changes.is_empty() { 0 } else { self.differences + 1 };
        let is_first = image.cluster().unfenced().all(|broker| broker.id >= config.node_id);
        if !is_first && self.differences < DIFFERENCES_MAX {
            return;
        }

        // The next refresh finds what is still missing.
        self.differences = 0;
        let stored = tables::parts(&changes)
            .try_for_each(|part| self.runtime.block_on(tables::update(&self.controller, part)));
        if let Err(error) = &stored
            && !self.has_warned
        {
            warn!(
                "cannot store the LDAP groups, so they would be missing after a restart while the \
                 directory is unavailable: {error}"
            );
        }
        self.has_warned = stored.is_err();
    }
}

/// Adds what this node knows to the stored accounts. Those go first, unless this node has seen that one of them is gone.
fn add_own_accounts<'a>(
    stored: &mut BTreeMap<String, Account>,
    own: impl Iterator<Item = (&'a String, &'a Account)>,
) {
    for (spelling, account) in own {
        let known = stored.entry(spelling.clone()).or_insert_with(|| account.clone());
        if known.id == account.id && account.presence != Presence::Listed {
            known.clone_from(account);
        }
    }
}

/// A denial for a misspelt group protects nothing.
fn report_idle_denials(snapshot: &mut Snapshot, rules: &AccessRules) {
    let is_denial = |rule: &&AccessRule| rule.permission == Permission::Deny && !rule.is_namesake_exclusion();
    let denied = BTreeSet::from_iter(rules.iter().filter(is_denial).map(|rule| rule.principal.as_str()));
    let with_members = BTreeSet::from_iter(
        rules.iter().filter(|rule| rule.is_membership()).map(|rule| rule.resource_name.as_str()),
    );

    for name in denied.difference(&with_members).filter_map(|principal| Principal::group_name(principal)) {
        if let Some(group) =
            snapshot.groups.get_mut(name).filter(|group| group.dn.is_empty() && group.problem.is_empty())
        {
            "the directory has no such group, so its DENY ACLs do not apply to any user"
                .clone_into(&mut group.problem);
        }
    }
}

/// The groups that ACLs and the console's roles name.
fn group_names<'a>(directory: &'a NodeDirectory, rules: &'a AccessRules) -> Vec<&'a str> {
    let keys = &directory.config.keys;

    let mut names = rules.groups();
    names.extend(super::role_groups(&directory.config));
    names.into_iter().filter(|name| keys.company.ldap_group_base.is_some() && !name.is_empty()).collect()
}

/// The names of users in ACLs, passwords, delegation tokens and jobs.
fn cluster_names(directory: &NodeDirectory, rules: &AccessRules, image: &MetadataImage) -> BTreeSet<String> {
    let owners = image.delegation_tokens().tokens.values().map(|token| token.owner.as_str());
    let users = rules.principals().chain(owners).filter_map(|name| name.strip_prefix("User:"));

    let mut names = directory.local.names();
    names.extend(users.filter(|name| !["", AccessRule::WILDCARD].contains(name)).map(str::to_owned));
    names.extend(directory.seen.lock().names.iter().cloned());
    names
}

fn log_news(before: &DirectoryState, snapshot: &Snapshot) {
    if before.failure.is_some() {
        info!("the LDAP directory is responding again");
    }
    for (name, group) in snapshot.groups.iter().filter(|(_, group)| !group.problem.is_empty()) {
        if before.snapshot.groups.get(name).is_none_or(|known| known.problem != group.problem) {
            warn!("Group:{name} needs attention: {}", group.problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_directory::Group;
    use ottla_security::Team;

    use super::*;

    #[test]
    fn login_of_a_new_account_does_not_hide_that_the_former_one_is_gone() {
        let account = |id: &str, presence| Account { id: id.to_owned(), presence, ..Account::default() };
        let name = "ann".to_owned();
        let mut stored = BTreeMap::from([(name.clone(), account("1", Presence::Listed))]);
        let own = [account("1", Presence::Gone), account("2", Presence::Listed)];

        add_own_accounts(&mut stored, own.iter().map(|account| (&name, account)));

        assert_eq!(stored[&name], own[0]);
    }

    #[test]
    fn denial_for_a_group_without_any_source_of_members_is_reported() {
        let denial = |team| {
            let [rule, ..] = Team::prefix_rules(team, "pay.");
            AccessRule { permission: Permission::Deny, ..rule }
        };
        let member = AccessRule::membership(&Principal::user("ann"), &Principal::group("temps"));
        let groups = ["temps", "typo"].map(|name| (name.to_owned(), Group::default())).into();
        let mut snapshot = Snapshot { groups, ..Snapshot::default() };

        report_idle_denials(&mut snapshot, &AccessRules::new([denial("temps"), denial("typo"), member]));

        assert_eq!(["temps", "typo"].map(|name| snapshot.groups[name].problem.is_empty()), [true, false]);
    }
}
