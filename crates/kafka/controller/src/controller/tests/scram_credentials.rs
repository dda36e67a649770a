//! Setting and deleting SCRAM credentials.

use ottla_sasl::{ScramCredential, ScramMechanism};
use ottla_wire::api::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_wire::api::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};

use super::*;

const SHA_256: i8 = 1;

fn set(name: &str, iterations: i32) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion {
        name: name.into(),
        mechanism: SHA_256,
        iterations,
        salt: b"salt".to_vec().into(),
        salted_password: ScramMechanism::Sha256.salted_password("pencil", b"salt", iterations.max(1)).into(),
        ..ScramCredentialUpsertion::default()
    }
}

fn deletion(name: &str) -> ScramCredentialDeletion {
    ScramCredentialDeletion { name: name.into(), mechanism: SHA_256, ..ScramCredentialDeletion::default() }
}

/// Changes credentials. Returns the result for each user.
fn alter(
    cluster: &mut Cluster,
    deletions: Vec<ScramCredentialDeletion>,
    upsertions: Vec<ScramCredentialUpsertion>,
) -> Vec<(String, ErrorCode)> {
    let request = AlterUserScramCredentialsRequest { deletions, upsertions, ..Default::default() };
    let outcome = cluster.controller.handle_alter_user_scram_credentials(cluster.now, &request);
    let results = cluster.apply(outcome).results.into_iter();
    results.map(|result| (result.user.into(), ErrorCode::from(result.error_code))).collect()
}

#[test]
fn credential_matches_the_password() {
    let mut cluster = Cluster::with_brokers(1);
    assert_eq!(
        alter(&mut cluster, vec![], vec![set("alice", 4096)]),
        [("alice".to_owned(), ErrorCode::None)]
    );
    let expected = ScramCredential::from_password(ScramMechanism::Sha256, "pencil", b"salt".to_vec(), 4096);
    assert_eq!(cluster.image().scram().credential(ScramMechanism::Sha256, "alice"), Some(expected));
    assert_eq!(cluster.image().scram().credential(ScramMechanism::Sha512, "alice"), None);
    alter(&mut cluster, vec![deletion("alice")], vec![]);
    assert_eq!(cluster.image().scram().credential(ScramMechanism::Sha256, "alice"), None);
}

#[test]
fn only_invalid_users_are_refused() {
    let mut cluster = Cluster::with_brokers(1);
    let unknown = ScramCredentialUpsertion { mechanism: 3, ..set("e", 4096) };
    let upsertions = vec![
        set("b", 4095),
        set("c", 16385),
        set("", 4096),
        unknown,
        set("f", 4096),
        set("f", 4096),
        set("g", 4096),
    ];
    let results = alter(&mut cluster, vec![deletion("a")], upsertions);
    let expected = [
        ("a", ErrorCode::ResourceNotFound),
        ("b", ErrorCode::UnacceptableCredential),
        ("c", ErrorCode::UnacceptableCredential),
        ("", ErrorCode::UnacceptableCredential),
        ("e", ErrorCode::UnsupportedSaslMechanism),
        ("f", ErrorCode::DuplicateResource),
        ("g", ErrorCode::None),
    ];
    assert_eq!(results, expected.map(|(user, error)| (user.to_owned(), error)));
    assert_eq!(cluster.last.len(), 1);
}

#[test]
fn old_metadata_versions_have_no_credentials() {
    let mut cluster = Cluster::new("", &[(METADATA_VERSION, 7)]);
    assert_eq!(alter(&mut cluster, vec![], vec![set("a", 4096)])[0].1, ErrorCode::UnsupportedVersion);
}

#[test]
fn users_are_described_without_their_secrets() {
    let mut cluster = Cluster::with_brokers(1);
    let sha_512 = ScramCredentialUpsertion { mechanism: 2, ..set("alice", 8192) };
    alter(&mut cluster, vec![], vec![set("alice", 4096), set("bob", 4096)]);
    alter(&mut cluster, vec![], vec![sha_512]);
    let describe = |users: &[&str]| {
        let user = |name: &&str| UserName { name: (*name).into(), ..UserName::default() };
        let users = (!users.is_empty()).then(|| users.iter().map(user).collect());
        let request = DescribeUserScramCredentialsRequest { users, ..Default::default() };
        let results = cluster.image().scram().describe(&request).results.into_iter();
        let results = results.map(|result| {
            let infos = result.credential_infos.iter().map(|info| (info.mechanism, info.iterations));
            (String::from(result.user), ErrorCode::from(result.error_code), infos.collect::<Vec<_>>())
        });
        results.collect::<Vec<_>>()
    };
    let alice = ("alice".to_owned(), ErrorCode::None, vec![(1, 4096), (2, 8192)]);
    let bob = ("bob".to_owned(), ErrorCode::None, vec![(1, 4096)]);
    assert_eq!(describe(&[]), [alice.clone(), bob]);
    let refused = |user: &str, error| (user.to_owned(), error, Vec::new());
    assert_eq!(
        describe(&["alice", "bob", "bob", "carol"]),
        [alice, refused("bob", ErrorCode::DuplicateResource), refused("carol", ErrorCode::ResourceNotFound)]
    );
}
