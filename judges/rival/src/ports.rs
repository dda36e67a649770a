//! Finds free ports.

use std::env;
use std::net::TcpListener;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::Context;

/// The range of ports, below those that the kernel uses for outgoing connections.
const DEFAULT_RANGE: RangeInclusive<u16> = 20_000..=31_999;

/// The variable that gives another range as `FIRST-LAST`, for runs that share a machine.
const RANGE_VARIABLE: &str = "JUDGE_PORTS";

/// The number of ports tried so far. No port is returned twice in a row, since its node may not listen yet.
static TRIED: AtomicU16 = AtomicU16::new(0);

/// Free ports on the loopback interface. The start of the search depends on the process id, so that two processes
/// seldom choose the same ones.
pub fn free<const N: usize>() -> anyhow::Result<[u16; N]> {
    let range = range()?;
    let mut ports = [0; N];
    for port in &mut ports {
        let found = range.clone().map(|_| next(&range)).find(|port| is_free(*port));
        *port = found.with_context(|| format!("no free port in {range:?}"))?;
    }
    Ok(ports)
}

fn range() -> anyhow::Result<RangeInclusive<u16>> {
    let Ok(text) = env::var(RANGE_VARIABLE) else { return Ok(DEFAULT_RANGE) };
    let range = text.split_once('-').and_then(|(first, last)| Some(first.parse().ok()?..=last.parse().ok()?));
    range.with_context(|| format!("{RANGE_VARIABLE} is {text:?}, and should be like 22000-22999"))
}

fn next(range: &RangeInclusive<u16>) -> u16 {
    let tried = usize::from(TRIED.fetch_add(1, Ordering::Relaxed));
    range.start() + ((std::process::id() as usize + tried) % range.len()) as u16
}

/// Whether no process listens on this port, on any address.
pub fn is_free(port: u16) -> bool {
    TcpListener::bind(("0.0.0.0", port)).is_ok()
}
