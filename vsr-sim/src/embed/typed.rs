//! The operations of a [`Service`], which are encoded as its real clients encode them.

use std::fmt::{self, Debug};
use std::hash::Hash;

use protosim_harness::testing::Draw;
use vsr_core::service::{self, Service};

use super::operations::Operations;

type DrawOperation<S> = dyn Fn(&mut Draw) -> <S as Service>::Operation + Send + Sync;

/// The [`Operations`] of a [`Service`]: see [`ServiceBuilder::draw`](super::ServiceBuilder::draw).
pub struct TypedOperations<S: Service>(pub(super) Box<DrawOperation<S>>);

impl<S> Operations for TypedOperations<S>
where
    S: Service + 'static,
    S::Operation: Clone + Eq + Hash + Debug,
    S::Reply: Clone + Eq + Hash + Debug,
{
    type Operation = S::Operation;
    type Answer = S::Reply;

    fn draw(&self, draw: &mut Draw) -> S::Operation {
        (self.0)(draw)
    }

    fn encode(&self, operation: &S::Operation) -> Vec<u8> {
        // The history is made from the bytes. It would not show that serde has lost a field.
        match service::encode_operation::<S>(operation) {
            Some(bytes) if self.decode(&bytes).as_ref() == Some(operation) => bytes,
            Some(_) | None => panic!(
                "the service would not receive {operation:?} as it was sent: postcard does not \
                 support serde's `untagged`, `tag`, `flatten` and `skip_serializing_if`"
            ),
        }
    }

    fn decode(&self, bytes: &[u8]) -> Option<S::Operation> {
        service::decode_operation::<S>(bytes)
    }

    fn decode_answer(&self, bytes: &[u8]) -> Option<S::Reply> {
        service::decode_reply::<S>(bytes).ok()
    }
}

impl<S: Service> Debug for TypedOperations<S> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("TypedOperations")
    }
}
