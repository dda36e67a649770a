//! Company logins and teams, as stories in Python. Each runs in a network of its own, and starts its servers there.

use std::path::Path;

use ottla_rival::install;

use super::Scenario;
use super::operating::{kafka_server, tell};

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
    about: "two teams with OpenLDAP's groups at every port, sign-in at Glewlwyd, limits, the audit trail and encrypted secrets",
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

fn are_installed(packages: &[&str]) -> bool {
    packages.iter().all(|package| Path::new(&format!("/usr/share/doc/{package}")).exists())
}
