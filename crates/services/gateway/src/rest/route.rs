//! Which call a method and a path mean.

use ottla_http::percent;

use super::error::RestError;

/// A call of the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    /// `GET /`
    Root,
    /// `GET /brokers`
    Brokers,
    /// `GET /topics`
    Topics,
    /// `GET /topics/T`
    Topic(String),
    /// `GET /topics/T/partitions`
    Partitions(String),
    /// `GET /topics/T/partitions/P`
    Partition(String, i32),
    /// `GET /topics/T/partitions/P/offsets`
    Offsets(String, i32),
    /// `POST /topics/T`, or `POST /topics/T/partitions/P`
    Produce(String, Option<i32>),
    /// `POST /consumers/G`
    CreateInstance(String),
    /// `… /consumers/G/instances/I …`
    Instance {
        /// Its group.
        group: String,
        /// Its name.
        name: String,
        /// What to do.
        call: InstanceCall,
    },
    /// `GET /stream/T`
    Stream(String),
    /// `POST /stream/tickets`
    IssueTicket,
    /// `DELETE /stream/tickets/TICKET/T`, by which another node uses a ticket of this one
    RedeemTicket {
        /// The ticket.
        ticket: String,
        /// The topic of the stream.
        topic: String,
    },
}

/// A call of a consumer instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InstanceCall {
    /// `GET`, by which another node finds the instance
    Find,
    /// `DELETE`
    Delete,
    /// `POST subscription`
    Subscribe,
    /// `GET subscription`
    Subscription,
    /// `DELETE subscription`
    Unsubscribe,
    /// `POST assignments`
    Assign,
    /// `GET assignments`
    Assignment,
    /// `POST positions`
    Seek,
    /// `POST positions/beginning`
    SeekToBeginning,
    /// `POST positions/end`
    SeekToEnd,
    /// `POST offsets`
    Commit,
    /// `GET offsets`
    Committed,
    /// `GET records`
    Records,
}

/// The call of a request.
///
/// # Errors
///
/// There is no such path, or it has other methods.
pub fn route(method: &str, path: &str) -> Result<Call, RestError> {
    // Many join a path that ends with a slash and one that begins with one.
    let parts = path.split('/').filter(|part| !part.is_empty());
    let segments: Vec<String> = parts.map(percent::decode).collect();
    let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
    let unknown = || RestError::new(404, format!("HTTP 404 Not Found: {path}"));
    let number = |text: &str| text.parse::<i32>().ok().filter(|number| *number >= 0).ok_or_else(unknown);
    let method = if method == "HEAD" { "GET" } else { method };
    let call = match (method, &segments[..]) {
        ("GET", []) => Call::Root,
        ("GET", ["brokers"]) => Call::Brokers,
        ("GET", ["topics"]) => Call::Topics,
        ("GET", ["topics", topic]) => Call::Topic((*topic).to_owned()),
        ("POST", ["topics", topic]) => Call::Produce((*topic).to_owned(), None),
        ("GET", ["topics", topic, "partitions"]) => Call::Partitions((*topic).to_owned()),
        ("GET", ["topics", topic, "partitions", partition]) => {
            Call::Partition((*topic).to_owned(), number(partition)?)
        }
        ("POST", ["topics", topic, "partitions", partition]) => {
            Call::Produce((*topic).to_owned(), Some(number(partition)?))
        }
        ("GET", ["topics", topic, "partitions", partition, "offsets"]) => {
            Call::Offsets((*topic).to_owned(), number(partition)?)
        }
        // Kafka's clients trim the name of a group, too.
        ("POST", ["consumers", group]) => Call::CreateInstance(group.trim().to_owned()),
        (_, ["consumers", group, "instances", name, rest @ ..]) => {
            let call = instance_call(method, rest).ok_or_else(unknown)?;
            Call::Instance { group: group.trim().to_owned(), name: (*name).to_owned(), call }
        }
        ("POST", ["stream", "tickets"]) => Call::IssueTicket,
        ("DELETE", ["stream", "tickets", ticket, topic]) => {
            Call::RedeemTicket { ticket: (*ticket).to_owned(), topic: (*topic).to_owned() }
        }
        ("GET", ["stream", topic]) => Call::Stream((*topic).to_owned()),
        (_, [] | ["brokers" | "topics"] | ["topics" | "consumers" | "stream", _]) => {
            return Err(RestError::new(405, "HTTP 405 Method Not Allowed"));
        }
        _ => return Err(unknown()),
    };
    Ok(call)
}

fn instance_call(method: &str, rest: &[&str]) -> Option<InstanceCall> {
    Some(match (method, rest) {
        ("GET", []) => InstanceCall::Find,
        ("DELETE", []) => InstanceCall::Delete,
        ("POST", ["subscription"]) => InstanceCall::Subscribe,
        ("GET", ["subscription"]) => InstanceCall::Subscription,
        ("DELETE", ["subscription"]) => InstanceCall::Unsubscribe,
        ("POST", ["assignments"]) => InstanceCall::Assign,
        ("GET", ["assignments"]) => InstanceCall::Assignment,
        ("POST", ["positions"]) => InstanceCall::Seek,
        ("POST", ["positions", "beginning"]) => InstanceCall::SeekToBeginning,
        ("POST", ["positions", "end"]) => InstanceCall::SeekToEnd,
        ("POST", ["offsets"]) => InstanceCall::Commit,
        ("GET", ["offsets"]) => InstanceCall::Committed,
        ("GET", ["records"]) => InstanceCall::Records,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_decoded() {
        assert_eq!(route("GET", "/topics/a%2Fb+c/"), Ok(Call::Topic("a/b+c".to_owned())));
        assert_eq!(route("HEAD", "/"), Ok(Call::Root));
        assert_eq!(route("POST", "/topics/a/partitions/7"), Ok(Call::Produce("a".to_owned(), Some(7))));
        assert_eq!(
            route("POST", "/consumers/my%20group/instances/i/positions//end/"),
            Ok(Call::Instance {
                group: "my group".to_owned(),
                name: "i".to_owned(),
                call: InstanceCall::SeekToEnd
            })
        );
    }

    #[test]
    fn tickets_are_no_topic() {
        assert_eq!(route("POST", "/stream/tickets"), Ok(Call::IssueTicket));
        assert_eq!(route("GET", "/stream/tickets"), Ok(Call::Stream("tickets".to_owned())));
    }

    #[test]
    fn unknown_paths_and_methods() {
        for (method, path, status) in [
            ("GET", "/topics/a/partitions/x/offsets", 404),
            ("GET", "/topics/a/partitions/-1", 404),
            ("GET", "/v3/clusters", 404),
            ("PUT", "/consumers/g/instances/i", 404),
            ("DELETE", "/topics/a", 405),
            ("POST", "/topics", 405),
        ] {
            assert_eq!(route(method, path).map_err(|error| error.status()), Err(status), "{method} {path}");
        }
    }
}
