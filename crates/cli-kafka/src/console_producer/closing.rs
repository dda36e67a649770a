//! Waits for the last records of a tool that produces, unless the user gives up on them.

use std::io;
use std::pin::pin;
use std::time::Duration;

use ottla_cli_frame::{Console, StopSignal, StopSignals};
use ottla_client::producer::Producer;

/// A healthy cluster takes the last records sooner, so the user needs no explanation.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Waits until each record is delivered or has timed out. The first signal only explains the wait, and the second one ends it and is returned.
/// `is_stopping` says whether the first one has come already.
pub async fn close_producer(
    producer: &Producer,
    signals: &mut StopSignals,
    is_stopping: bool,
    console: &mut Console<'_>,
) -> io::Result<Option<StopSignal>> {
    wait(producer.close(Duration::MAX), async || signals.next().await, is_stopping, console).await
}

async fn wait(
    closed: impl Future<Output = ()>,
    mut next_signal: impl AsyncFnMut() -> StopSignal,
    is_stopping: bool,
    console: &mut Console<'_>,
) -> io::Result<Option<StopSignal>> {
    let mut closed = pin!(closed);
    if !is_stopping {
        tokio::select! {
            () = &mut closed => return Ok(None),
            _ = next_signal() => {}
        }
    }
    if tokio::time::timeout(QUIET_TIME, &mut closed).await.is_ok() {
        return Ok(None);
    }

    let err = console.err()?;
    writeln!(
        err,
        "Waiting until the remaining records are delivered or time out. Press Ctrl-C again to stop without them."
    )?;
    err.flush()?;
    tokio::select! {
        () = closed => Ok(None),
        signal = next_signal() => Ok(Some(signal)),
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_second_signal_gives_up_the_records() {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let console = &mut Console::new(&mut out, &mut err);
        let mut signals = 0;
        let mut next_signal = async || {
            signals += 1;
            StopSignal::Interrupt
        };

        assert!(wait(ready(()), &mut next_signal, true, console).await.unwrap().is_none());
        assert!(wait(pending(), &mut next_signal, false, console).await.unwrap().is_some());
        assert_eq!(signals, 2);
        assert_eq!(String::from_utf8(err).unwrap().matches("Ctrl-C again").count(), 1);
    }
}
