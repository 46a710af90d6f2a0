//! The client behind a call, and the right that each method needs. Credentials are the metadata
//! `authorization`, as in HTTP, or the client's certificate.

use tonic::{Code, Request};

use super::refusal::Refusal;
use crate::access::{Authorization, Credentials, Denied, LoginError, Principal, Resource, Right};
use crate::broker::Broker;
use crate::rpc::CallInfo;
use crate::rpc::generated::public::Reason;
use crate::runtime::Clock;

/// Returns the right that a method needs for its stream.
fn right_of(path: &str) -> Right {
    match path.strip_prefix("/seawall.v1.Streams/") {
        Some("DescribeStream") => Right::Use,
        Some("CreateStream" | "Append" | "FenceStream") => Right::Produce,
        Some("ReadStream") => Right::Consume,
        Some("TrimStream") => Right::Administer,
        // Ledgers belong to no tenant.
        _ => Right::Operate,
    }
}

/// A client that has logged in, and the broker it asks.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) broker: Broker,
    pub(super) principal: Principal,
    call: CallInfo,
    header: Option<Authorization>,
    /// The gate's generation when the credentials were checked.
    generation: u64,
    clock: Clock,
}

impl Caller {
    /// Logs the client of a call in.
    pub(super) async fn of<T>(
        broker: &Broker,
        clock: &Clock,
        request: &Request<T>,
    ) -> Result<Self, Refusal> {
        let header = request.metadata().get("authorization").filter(|_| broker.gate().is_enabled());
        let header = header.map(|value| Authorization::parse(value.as_bytes())).transpose();
        let mut caller = Self {
            broker: broker.clone(),
            principal: Principal::nobody(),
            call: request.extensions().get::<CallInfo>().cloned().unwrap_or_default(),
            header: None,
            generation: broker.gate().generation(),
            clock: clock.clone(),
        };
        caller.header = header.map_err(|error| caller.logged_out(error))?;
        caller.principal = caller.log_in().await.map_err(|error| caller.logged_out(error))?;
        Ok(caller)
    }

    fn credentials(&self) -> Result<Credentials<'_>, LoginError> {
        let certificate = self.call.certificate.as_ref().and_then(|place| place.get());
        Credentials::of_request(self.header.as_ref(), certificate)
    }

    async fn log_in(&self) -> Result<Principal, LoginError> {
        let principal = self.broker.gate().log_in(self.credentials()?, &self.clock).await?;
        match principal.purpose() {
            None => Ok(principal),
            Some(_) => Err(LoginError("a node's token for another purpose".to_owned())),
        }
    }

    /// Fails if the credentials have expired or were revoked since the call began.
    fn check_login(&self) -> Result<(), LoginError> {
        let (gate, now) = (self.broker.gate(), self.clock.wall());
        if self.principal.expires.is_some_and(|expires| expires <= now) {
            return Err(LoginError("the credentials have expired".to_owned()));
        }
        if self.generation != gate.generation() {
            gate.authenticate_again(&self.principal, self.credentials()?, now)?;
        }
        Ok(())
    }

    /// Fails if the client may not call its method for a resource.
    pub(super) fn authorize(&self, resource: &Resource) -> Result<(), Refusal> {
        self.check_login().map_err(|error| self.logged_out(error))?;
        let right = right_of(self.call.uri.path());
        self.broker.authorize(&self.principal, right, resource).map_err(|denied| {
            self.audit(&resource.to_string(), &denied);
            let message = denied.to_string();
            Refusal::new(Code::PermissionDenied, Reason::NotPermitted, message).rejected()
        })
    }

    fn logged_out(&self, LoginError(reason): LoginError) -> Refusal {
        self.audit("", &Denied(reason));
        let message = "valid credentials are required";
        Refusal::new(Code::Unauthenticated, Reason::NotPermitted, message).rejected()
    }

    fn audit(&self, resource: &str, denied: &Denied) {
        let who = (self.principal.role(), &*self.call.peer);
        self.broker.gate().audit(
            self.clock.now(),
            who,
            self.call.uri.path(),
            resource,
            Err(denied),
        );
    }
}
