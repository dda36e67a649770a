//! Responses and the requests that they answer.

/// Identifies a request; its reply carries the same token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// The response to a request.
#[derive(Debug, PartialEq)]
pub struct Reply<R> {
    /// The request that it answers.
    pub token: Token,
    /// The response.
    pub response: R,
}
