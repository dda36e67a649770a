//! Company logins and teams, as stories in Python. Each runs in a network of its own, and starts its servers there.

use std::path::{Path, PathBuf};
use std::process::Command;

use ottla_rival::install;

use super::Scenario;
use super::operating::{kafka_server, tell};
use crate::test_bed::TestBed;

pub(super) const KERBEROS: Scenario = Scenario {
    name: "kerberos",
    about: "Java's client, librdkafka and a cluster mixed with Apache Kafka log in at MIT's KDC, over the end of their tickets",
    is_of_our_tools: false,
    run: |bed, report| {
        tell(bed, report, "kerberos_logins", || {
            let packages =
                ["krb5-kdc", "krb5-admin-server", "krb5-user", "libsasl2-modules-gssapi-mit", "kcat"];
            install::packages_unless(|| are_installed(&packages), &packages)?;
            Ok(kafka_server(bed))
        })
    },
};

pub(super) const SCENARIO: Scenario = Scenario {
    name: "teams",
    about: "two teams with OpenLDAP's groups at every port, sign-in at Glewlwyd, limits, the audit log and encrypted secrets",
    is_of_our_tools: false,
    run: |bed, report| {
        tell(bed, report, "teams", || {
            let packages =
                ["slapd", "ldap-utils", "glewlwyd", "chromium", "chromium-driver", "postgresql-client"];
            install::packages_unless(|| are_installed(&packages), &packages)?;
            Ok(Vec::new())
        })
    },
};

pub(super) const IDENTITIES: Scenario = Scenario {
    name: "identities",
    about: "three nodes with Samba as Active Directory and with Keycloak: one identity by password, ticket and token, and access reviews",
    is_of_our_tools: true,
    run: |bed, report| {
        tell(bed, report, "identities", || {
            let packages = [
                "samba-ad-dc",
                "samba-ad-provision",
                "winbind",
                "ldb-tools",
                "ldap-utils",
                "krb5-user",
                "chromium",
                "chromium-driver",
                "postgresql-client",
            ];
            install::packages_unless(|| are_installed(&packages), &packages)?;
            Ok(vec![keycloak_archive(bed)?])
        })
    },
};

pub(super) const AUDIT: Scenario = Scenario {
    name: "audit-log",
    about: "under random changes and kills of three nodes, the changes and the events of the audit log match one to one",
    is_of_our_tools: true,
    run: |bed, report| tell(bed, report, "audit_log", || Ok(Vec::new())),
};

fn keycloak_archive(bed: &TestBed) -> anyhow::Result<PathBuf> {
    const VERSION: &str = "26.7.3";

    let archive = bed.work().join(format!("keycloak-quarkus-dist-{VERSION}.tar.gz"));
    if !archive.exists() {
        install::by_maven(
            Command::new("mvn")
                .args(["-q", "-B", "dependency:copy"])
                .arg(format!("-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"))
                .arg(format!("-DoutputDirectory={}", bed.work().display())),
        )?;
    }
    Ok(archive)
}

pub(super) fn are_installed(packages: &[&str]) -> bool {
    packages.iter().all(|package| Path::new(&format!("/usr/share/doc/{package}")).exists())
}
