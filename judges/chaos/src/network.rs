//! A bridge, and a network namespace for each node, whose packets nftables can drop.
//!
//! The harness and all clients are in the sandbox's own namespace, at [`HARNESS`].

use std::fs;
use std::process::Command;

use ottla_rival::process::execute_ok;

/// The ids of the nodes.
pub(crate) const NODES: [i32; 3] = [1, 2, 3];

pub(crate) const HARNESS: &str = "10.77.0.254";

pub(crate) const BROKER_PORT: u16 = 9092;
pub(crate) const CONTROLLER_PORT: u16 = 9093;

/// After a cut of ten seconds, TCP would wait as long again before it repeats a packet. With these settings, which kernels have from
/// 6.15 on, it repeats every second, and gives up no sooner than the clients do.
const QUICK_REPEATS: &str = "cd /proc/sys/net/ipv4; if [ -e tcp_rto_max_ms ]; then echo 1000 >tcp_rto_max_ms; echo 255 >tcp_retries2; fi";

pub(crate) fn host(node: i32) -> String {
    format!("10.77.0.{node}")
}

/// The lines of a node for `--cross-zone`.
pub(crate) fn zone_settings(node: i32) -> String {
    format!("broker.rack=zone-{node}\n{}", ottla_rival::cross_zone_settings("zone-3"))
}

pub(crate) fn bootstrap() -> String {
    NODES.map(|node| format!("{}:{BROKER_PORT}", host(node))).join(",")
}

pub(crate) fn lay_out() -> anyhow::Result<()> {
    fs::create_dir_all("/run/netns")?;
    let mut script = format!(
        "ip link set lo up
         ip link add name switch type bridge
         ip address add {HARNESS}/24 dev switch
         ip link set switch up
         {QUICK_REPEATS}\n"
    );
    for node in NODES {
        script += &format!(
            "ip netns add node{node}
             ip link add name port{node} type veth peer name eth0 netns node{node}
             ip link set port{node} master switch up
             ip -n node{node} address add {}/24 dev eth0
             ip -n node{node} link set eth0 up
             ip -n node{node} link set lo up
             touch /run/name{node}
             unshare --uts=/run/name{node} sh -c 'echo node{node} >/proc/sys/kernel/hostname'
             nsenter --net=/run/netns/node{node} sh -c '{QUICK_REPEATS}'\n",
            host(node)
        );
    }
    let mut shell = Command::new("sh");
    shell.arg("-e");
    execute_ok(shell, &script).map(drop)
}

/// The same command in the network of a node, and with its host name. It keeps its process id.
pub(crate) fn inside(node: i32, command: &Command) -> Command {
    let mut nsenter = Command::new("nsenter");
    nsenter.args([format!("--net=/run/netns/node{node}"), format!("--uts=/run/name{node}")]);
    nsenter.arg(command.get_program()).args(command.get_args());
    nsenter
}

/// The connections of a node that fail.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Direction {
    Both,
    /// Those that the peers open to its broker and controller. TCP needs packets in both directions, so dropping all of one
    /// direction would be a whole cut.
    In,
    /// Those that it opens to the peers' brokers and controllers.
    Out,
}

/// Drops packets between a node and these addresses, without a word to either.
pub(crate) fn cut(node: i32, peers: &[String], direction: Direction) -> anyhow::Result<()> {
    let ports = format!("{{ {BROKER_PORT}, {CONTROLLER_PORT} }}");
    let (input, output) = match direction {
        Direction::Both => (String::new(), String::new()),
        Direction::In => (format!("tcp dport {ports}"), format!("tcp sport {ports}")),
        Direction::Out => (format!("tcp sport {ports}"), format!("tcp dport {ports}")),
    };
    let peers = peers.join(", ");
    let rules = format!(
        "table inet chaos {{
           chain input {{ type filter hook input priority 0; ip saddr {{ {peers} }} {input} drop; }}
           chain output {{ type filter hook output priority 0; ip daddr {{ {peers} }} {output} drop; }}
         }}\n"
    );
    nft(node, &rules)
}

pub(crate) fn mend(node: i32) -> anyhow::Result<()> {
    nft(node, "flush ruleset\n")
}

fn nft(node: i32, rules: &str) -> anyhow::Result<()> {
    execute_ok(inside(node, Command::new("nft").args(["-f", "-"])), rules).map(drop)
}
