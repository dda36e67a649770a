//! What the connectors of cloud services share: gRPC, signed logins, and the login to Google.

pub(crate) mod google;
pub(crate) mod grpc;
pub(crate) mod jwt;
pub(crate) mod oauth;
pub(crate) mod trust;
