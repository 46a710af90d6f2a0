//! Access to the topic behind a stream, or a redirection to the broker that owns it.

use tonic::Code;

use crate::access::{Resource, Right};
use crate::broker::{BrokerAddresses, BrokerError, Lookup, Topic};
use crate::domain::{Domain, TopicName};
use crate::frontend::grpc::caller::Caller;
use crate::frontend::grpc::refusal::Refusal;
use crate::reached;
use crate::rpc::generated::public::{Reason, StreamName};

/// Returns the topic if this broker owns it, and loads it if necessary. With `create` a missing
/// topic is created. Fails if the client does not have the right.
pub(super) async fn topic(
    caller: &Caller,
    stream: Option<&StreamName>,
    create: bool,
) -> Result<Topic, Refusal> {
    let broker = &caller.broker;
    let stream = stream.ok_or_else(|| Refusal::invalid("no stream is named"))?;
    let name =
        TopicName::parse(&stream.name).map_err(|error| Refusal::invalid(error.to_string()))?;
    if name.domain() != Domain::Persistent {
        return Err(Refusal::invalid("a stream is a persistent topic"));
    }
    let resource = Resource::Topic(name.clone());
    caller.authorize(&resource)?;
    match broker.locate(&name, stream.authoritative).await? {
        Lookup::Local => {
            // Administrators create a stream explicitly, others on first use, which policies may forbid.
            let is_explicit =
                create && broker.authorize(&caller.principal, Right::Administer, &resource).is_ok();
            if is_explicit {
                match broker.create_topic(&name).await {
                    Ok(()) | Err(BrokerError::TopicExists(_)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            Ok(broker.topic(&name, create && !is_explicit).await?)
        }
        Lookup::Remote(owner) => Err(elsewhere(&name, owner, false)),
        Lookup::Redirect(candidate) => Err(elsewhere(&name, candidate, true)),
    }
}

fn elsewhere(name: &TopicName, owner: BrokerAddresses, authoritative: bool) -> Refusal {
    if owner.grpc.is_empty() {
        return Refusal::not_ready(format!(
            "the broker that owns {name} has published no gRPC address"
        ));
    }
    reached!("grpc: sent to another broker");
    let message = format!("{name} is served at {}", owner.grpc);
    Refusal::new(Code::FailedPrecondition, Reason::NotOwner, message).rejected().with(|failure| {
        failure.owner = owner.grpc;
        failure.authoritative = authoritative;
    })
}
