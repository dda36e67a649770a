//! Which account or group of the directory each name in the ACLs means. Mirrors and backups take these bindings along with the
//! ACLs, and only brokers read their values.
//!
//! They travel in a tagged field of DescribeAcls and CreateAcls, and so need the same permissions as ACLs. Apache Kafka and earlier
//! releases answer without the field.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{EncodeError, Message};

use crate::messages::Pair;

/// The tag of the field, far above Kafka's own: "bind".
const TAG: u32 = 0x6269_6e64;

/// The first version of both requests with tagged fields.
pub const CARRIER_VERSION: i16 = 2;

/// All keys begin with this text, which tells them from [rules](crate::rules).
pub const KEY_PREFIX: &str = "binding/";

/// The bindings of a cluster. They are empty in the request for them, and in the confirmation that they are stored.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct Bindings {
    /// One pair for each name.
    pub pairs: Vec<Pair>,
}

impl Bindings {
    /// The bindings among the pairs of a backup.
    pub fn among(pairs: &[Pair]) -> Self {
        Self { pairs: pairs.iter().filter(|pair| pair.key.starts_with(KEY_PREFIX)).cloned().collect() }
    }

    /// The tagged fields that carry them.
    ///
    /// # Errors
    ///
    /// A text is too long.
    pub fn to_fields(&self) -> Result<UnknownTaggedFields, EncodeError> {
        UnknownTaggedFields::carrying(TAG, self)
    }

    /// The bindings in these fields, if they have some that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::Rules;

    #[test]
    fn bindings_and_rules_share_a_list() {
        let pairs = ["binding/group/a", "prefix/eu."].map(|key| Pair { key: key.into(), value: "v".into() });

        let bindings = Bindings::among(&pairs);

        assert_eq!(bindings.pairs, pairs[..1]);
        assert_eq!(Rules::of_pairs(&pairs).pairs(), pairs[1..]);
        assert_eq!(Bindings::within(&bindings.to_fields().unwrap()), Some(bindings));
    }
}
