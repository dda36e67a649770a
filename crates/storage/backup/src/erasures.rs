//! The orders of `ottla forget` in a backup. Chunks never change, so a restore leaves the erased records out.
//!
//! Orders belong to no run: all of them count for each run, also for earlier ones, and none is ever deleted.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_client::{Admin, CallOptions, Target};
use ottla_forget::Order;
use ottla_forget::messages::{CARRIER_VERSION, ErasureRequest, ErasureResponse};
use ottla_record::crc32c;
use ottla_wire::{ErrorCode, Message as _, Versions};
use tokio::time::Instant;

use crate::run::REQUEST_TIMEOUT;
use crate::{Backup, BackupError};

/// The orders that a cluster shows to this user. Apache Kafka has none.
///
/// # Errors
///
/// The cluster does not answer.
pub async fn orders_of(admin: &Admin) -> Result<Vec<Order>, String> {
    ask(admin, &ErasureRequest::status(None)).await?.unwrap_or_default().into_orders()
}

/// Gives a cluster an order of a restore.
///
/// # Errors
///
/// The cluster does not answer, or refuses it.
pub async fn store_order(admin: &Admin, order: &Order) -> Result<(), String> {
    let response = ask(admin, &ErasureRequest { action: ErasureRequest::STORE, order: order.into() }).await?;
    response.ok_or("the cluster does not know ottla forget")?.into_orders().map(drop)
}

async fn ask(admin: &Admin, request: &ErasureRequest) -> Result<Option<ErasureResponse>, String> {
    let carrier = request.wrap().map_err(|error| error.to_string())?;
    let options = CallOptions {
        versions: Versions::new(CARRIER_VERSION, CARRIER_VERSION),
        deadline: Some(Instant::now() + REQUEST_TIMEOUT),
        ..CallOptions::default()
    };
    let code = |carrier: &_| {
        ErasureResponse::within(carrier).map_or(ErrorCode::None, |response| response.error_code.into())
    };
    match admin.client().call(&Target::Any, options, |_| carrier.clone(), code).await {
        Ok(response) => Ok(ErasureResponse::within(&response)),
        Err(error) if error.code() == ErrorCode::UnsupportedVersion => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

impl Backup {
    async fn order_keys(&self) -> Result<BTreeSet<String>, BackupError> {
        let listed = self.store.list(&format!("{}erasures/", self.prefix)).await?;
        Ok(listed.into_iter().map(|(key, _)| key).collect())
    }

    /// Writes those that are not there yet. Each is the request that would store it, and its name ends in its checksum.
    pub(crate) async fn add_orders(&self, orders: &[Order]) -> Result<(), BackupError> {
        if orders.is_empty() {
            return Ok(());
        }
        let known = self.order_keys().await?;
        for order in orders {
            let bytes = ErasureRequest { action: ErasureRequest::STORE, order: order.into() }
                .to_bytes(0)
                .map_err(|error| {
                    BackupError::Refused(format!("cannot write the erasure request {}: {error}", order.id))
                })?;
            let key = format!("{}erasures/{}-{:08x}", self.prefix, order.id, crc32c(&bytes));
            if !known.contains(&key) {
                self.store.put(&key, self.sealed(&key, bytes)).await?;
            }
        }
        Ok(())
    }

    /// All orders that runs have stored.
    pub(crate) async fn orders(&self) -> Result<Vec<Order>, BackupError> {
        let mut orders = Vec::new();
        for key in self.order_keys().await? {
            let is_whole = |bytes: &Bytes| key.ends_with(&format!("-{:08x}", crc32c(bytes)));
            let bytes = self.get(&key).await?.filter(is_whole);
            let Some(request) = bytes.and_then(|bytes| ErasureRequest::decode(bytes, 0).ok()) else {
                return Err(BackupError::Damaged(format!(
                    "{self}/{}, an erasure request of ottla forget, is damaged, so a restore would bring erased records back; delete that \
                     object, and the next run writes it again",
                    &key[self.prefix.len()..]
                )));
            };
            orders.push(Order::from(&request.order));
        }
        Ok(orders)
    }
}
