//! What the connectors of cloud services share: gRPC, signed logins, and the login to Google.

pub mod google;
pub mod grpc;
pub mod jwt;
pub mod oauth;
pub mod trust;
