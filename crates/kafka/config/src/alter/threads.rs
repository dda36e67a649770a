//! Changes of the sizes of thread pools.

use crate::server::ServerConfig;
use crate::value::Value;

/// One change may at most double or halve a pool of threads.
pub(super) fn check(name: &str, now: i32, wanted: i32) -> Result<(), String> {
    if wanted == now {
        return Ok(());
    }
    let failed = format!("Dynamic thread count update validation failed for {name}={wanted}");
    if wanted <= 0 {
        return Err(format!("{failed}, value should be at least 1"));
    }
    if wanted < now / 2 {
        return Err(format!("{failed}, value should be at least half the current value {now}"));
    }
    if i64::from(wanted) > i64::from(now) * 2 {
        return Err(format!("{failed}, value should not be greater than double the current value {now}"));
    }
    Ok(())
}

/// Checks the pool whose size is the value of the key `name`.
pub(super) fn check_pool(name: &str, old: &ServerConfig, new: &ServerConfig) -> Result<(), String> {
    let threads = |config: &ServerConfig| match config.values.value(name) {
        Some(Value::Int(threads)) => *threads,
        _ => unreachable!("{name} is an int with a default"),
    };
    let now = match name {
        "remote.log.manager.follower.thread.pool.size" => old.remote_log_manager_follower_threads,
        _ => threads(old),
    };
    check(name, now, threads(new))
}

/// The rule of [`check`] with the log cleaner's messages.
pub(super) fn check_cleaner(old: &ServerConfig, new: &ServerConfig) -> Result<(), String> {
    let (wanted, now) = (new.keys.cleaner.log_cleaner_threads, old.keys.cleaner.log_cleaner_threads);
    if wanted < 1 {
        return Err("Log cleaner threads should be at least 1".to_owned());
    }
    if wanted < now / 2 {
        return Err(format!(
            "Log cleaner threads cannot be reduced to less than half the current value {now}"
        ));
    }
    if i64::from(wanted) > i64::from(now) * 2 {
        return Err(format!(
            "Log cleaner threads cannot be increased to more than double the current value {now}"
        ));
    }
    Ok(())
}
