//! Certificates that have expired, or soon will.

use ottla_broker::security::Certificates;
use ottla_config::ServerConfig;

use super::super::platform::encrypted_services;
use super::findings::Findings;

pub(super) fn check(config: &ServerConfig, findings: &mut Findings) {
    let certificates = Certificates::default();
    certificates.watch_listeners(config, &[]);
    encrypted_services(config).for_each(|name| certificates.watch_configured(config, name));
    for problem in certificates.problems(ottla_io::now_ms()) {
        let ports: Vec<&str> = problem.ports.iter().map(|port| port.as_str()).collect();
        let line = format!("{}: {}; replace it", ports.join(", "), problem.text);
        if problem.is_expired { findings.stop_connections(line) } else { findings.note(line) }
    }
}
