//! What errors of Redis mean for a task.

use ottla_connect_core::{Refused, TaskError};

use super::resp::Reply;

/// The replies to commands.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Replies {
    /// Whether Redis has executed all commands but those whose reply is an error.
    pub(super) are_executed: bool,
    pub(super) replies: Vec<Reply>,
}

/// Errors after which the same command may succeed, with a hint for the user.
const PASSING: &[(&str, &str)] = &[
    ("LOADING", ""),
    ("READONLY", "this node is a replica, or was demoted to a replica"),
    ("OOM", "Redis has reached its maxmemory"),
    ("BUSY", ""),
    ("MASTERDOWN", ""),
    ("CLUSTERDOWN", ""),
    ("TRYAGAIN", ""),
    ("NOREPLICAS", ""),
    ("MISCONF", ""),
    ("NOAUTH", "set redis.password"),
    ("WRONGPASS", "check redis.username and redis.password"),
    ("NOPERM", "the user lacks permission to write this key"),
    ("ERR max number of clients", ""),
    ("ERR unknown command", "this server lacks the module for the command"),
];

/// An error of Redis.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Problem {
    /// The command is refused, and would be again.
    Command(String),
    /// It concerns all commands.
    Task(TaskError),
}

/// The error that a reply is, if it is one.
fn problem(reply: &Reply) -> Option<Problem> {
    let Reply::Error(text) = reply else { return None };
    if text.starts_with("MOVED ") || text.starts_with("ASK ") {
        return Some(Problem::Task(TaskError::Stop(
            "the server belongs to a Redis Cluster: set redis.cluster=true to run the connector in the Java worker, which supports clusters"
                .to_owned(),
        )));
    }
    let passing = PASSING.iter().find(|(start, _)| text.starts_with(start));
    Some(match passing {
        Some((_, hint)) => {
            let hint = if hint.is_empty() { String::new() } else { format!(" ({hint})") };
            let cause = format!("Redis refuses to write: {text}{hint}");
            Problem::Task(TaskError::retriable(cause))
        }
        None => Problem::Command(format!("Redis rejected the record: {text}")),
    })
}

/// The refused records of a batch, from the reply to each command and the place of its record.
///
/// # Errors
///
/// What concerns all commands.
pub(super) fn refused(replies: &[Reply], places: &[usize]) -> Result<Vec<Refused>, TaskError> {
    let (mut refused, mut again) = (Vec::<Refused>::new(), None);
    for (reply, index) in replies.iter().zip(places.iter().copied()) {
        match problem(reply) {
            Some(Problem::Task(stop @ TaskError::Stop(_))) => return Err(stop),
            Some(Problem::Task(error)) => again = again.or(Some(error)),
            // A record may have several commands.
            Some(Problem::Command(cause)) if refused.last().is_none_or(|last| last.index != index) => {
                refused.push(Refused { index, cause });
            }
            Some(Problem::Command(_)) | None => {}
        }
    }
    again.map_or(Ok(refused), Err)
}

/// The replies to the commands of a transaction: those of `EXEC`, or those with which Redis has queued them, if one was an error.
/// Then it has executed none. The replies are those to `MULTI`, the commands and `EXEC`.
pub(super) fn of_transaction(mut replies: Vec<Reply>) -> Replies {
    let end = replies.pop();
    if replies.iter().any(|reply| matches!(reply, Reply::Error(_))) {
        // The error of `MULTI` itself counts for the first command.
        if matches!(replies[0], Reply::Error(_)) {
            replies.truncate(1);
        } else {
            replies.remove(0);
        }
        return Replies { are_executed: false, replies };
    }
    match end {
        Some(Reply::List(Some(replies))) => Replies { are_executed: true, replies },
        Some(error @ Reply::Error(_)) => Replies { are_executed: false, replies: vec![error] },
        _ => {
            let error = Reply::Error("TRYAGAIN the transaction was not executed".to_owned());
            Replies { are_executed: false, replies: vec![error] }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(text: &str) -> &'static str {
        match problem(&Reply::Error(text.to_owned())) {
            Some(Problem::Task(TaskError::Again { .. })) => "again",
            Some(Problem::Task(TaskError::Stop(_))) => "stop",
            Some(Problem::Command(_)) => "record",
            None => "none",
        }
    }

    #[test]
    fn errors_of_redis() {
        for (text, expected) in [
            ("LOADING Redis is loading the dataset in memory", "again"),
            ("READONLY You can't write against a read only replica.", "again"),
            ("OOM command not allowed when used memory > 'maxmemory'.", "again"),
            ("NOAUTH Authentication required.", "again"),
            ("ERR unknown command 'JSON.SET', with args beginning with: 'a'", "again"),
            ("MOVED 15495 127.0.0.1:7001", "stop"),
            ("WRONGTYPE Operation against a key holding the wrong kind of value", "record"),
            ("ERR value is not a valid float", "record"),
        ] {
            assert_eq!(kind(text), expected, "{text}");
        }
        assert_eq!(problem(&Reply::Integer(1)), None);
    }

    #[test]
    fn all_refused_records_are_found_unless_all_have_to_wait() {
        let error = |text: &str| Reply::Error(text.to_owned());
        let wrong = || error("WRONGTYPE");
        let replies = [Reply::Integer(1), wrong(), wrong(), Reply::Integer(1), wrong()];
        let refused_of = |replies: &[Reply]| {
            refused(replies, &[0, 1, 1, 2, 4])
                .map(|all| all.into_iter().map(|one| one.index).collect::<Vec<_>>())
        };
        assert_eq!(refused_of(&replies), Ok(vec![1, 4]));
        let waiting = refused_of(&[wrong(), error("OOM")]);
        assert!(matches!(waiting, Err(TaskError::Again { .. })), "{waiting:?}");
        let moved = refused_of(&[error("OOM"), error("MOVED 1 a:1")]);
        assert!(matches!(moved, Err(TaskError::Stop(_))), "{moved:?}");
    }

    #[test]
    fn replies_of_transactions() {
        let text = |text: &str| Reply::Text(text.to_owned());
        let error = |text: &str| Reply::Error(text.to_owned());
        let executed = Reply::List(Some(vec![Reply::Integer(1), error("WRONGTYPE")]));
        for (replies, are_executed, expected) in [
            (
                vec![text("OK"), text("QUEUED"), text("QUEUED"), executed],
                true,
                vec![Reply::Integer(1), error("WRONGTYPE")],
            ),
            (
                vec![text("OK"), text("QUEUED"), error("OOM"), error("EXECABORT")],
                false,
                vec![text("QUEUED"), error("OOM")],
            ),
            (vec![error("NOAUTH"), error("NOAUTH"), error("NOAUTH")], false, vec![error("NOAUTH")]),
        ] {
            assert_eq!(of_transaction(replies), Replies { are_executed, replies: expected });
        }
    }
}
