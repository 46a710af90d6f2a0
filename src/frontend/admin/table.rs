//! The table of routes: each with its method, path, handler and description. The router and the
//! OpenAPI description derive from it.

use std::sync::Arc;

use axum::handler::Handler;
use axum::middleware::from_fn_with_state;
use axum::routing::{MethodFilter, MethodRouter, on};
use axum::{Extension, Router};

use super::AdminState;
use super::access;
use super::refusal::Refusal;
use crate::access::Right;
use crate::domain::Domain;

/// An HTTP method.
#[derive(Clone, Copy)]
pub(super) struct Verb {
    pub(super) name: &'static str,
    filter: MethodFilter,
}

pub(super) const GET: Verb = Verb { name: "GET", filter: MethodFilter::GET };
pub(super) const PUT: Verb = Verb { name: "PUT", filter: MethodFilter::PUT };
pub(super) const POST: Verb = Verb { name: "POST", filter: MethodFilter::POST };
pub(super) const DELETE: Verb = Verb { name: "DELETE", filter: MethodFilter::DELETE };

/// The prefix of routes about topics. They are served for both domains.
const TOPICS: &str = "/admin/v2/{domain}";

/// The description of one route.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    pub(super) method: &'static str,
    /// The path with parameters in braces.
    pub(super) path: String,
    /// One sentence about what the route does.
    pub(super) summary: String,
    /// The right that a client needs.
    pub(super) right: Right,
    /// Query parameters, each with a description.
    pub(super) query: Vec<(&'static str, &'static str)>,
    /// An example of the request's JSON body.
    pub(super) body: Option<&'static str>,
    /// The reason the route is always refused with 501.
    pub(super) refusal: Option<&'static str>,
}

struct Route {
    endpoint: Endpoint,
    handler: MethodRouter<Arc<AdminState>>,
    /// The domain of the topics in the path, if the path does not say it.
    domain: Option<Domain>,
    has_own_right: bool,
}

#[derive(Default)]
pub(super) struct Table {
    routes: Vec<Route>,
}

/// Returns the right that a route needs unless the table says otherwise: everything about a tenant is
/// left to its administrators, and everything else to superusers.
fn default_right(path: &str) -> Right {
    if path.contains("{tenant}") { Right::Administer } else { Right::Operate }
}

impl Table {
    /// Adds a route.
    pub(super) fn add<T: 'static>(
        mut self,
        verb: Verb,
        path: &str,
        summary: impl Into<String>,
        handler: impl Handler<T, Arc<AdminState>>,
    ) -> Self {
        let endpoint = Endpoint {
            method: verb.name,
            path: path.to_owned(),
            summary: summary.into(),
            right: default_right(path),
            query: Vec::new(),
            body: None,
            refusal: None,
        };
        self.routes.push(Route {
            endpoint,
            handler: on(verb.filter, handler),
            domain: None,
            has_own_right: false,
        });
        self
    }

    /// Changes the description of the route added last.
    fn describe(mut self, change: impl FnOnce(&mut Endpoint)) -> Self {
        if let Some(route) = self.routes.last_mut() {
            change(&mut route.endpoint);
        }
        self
    }

    /// Sets the right that the route added last needs.
    pub(super) fn needs(mut self, right: Right) -> Self {
        if let Some(route) = self.routes.last_mut() {
            (route.endpoint.right, route.has_own_right) = (right, true);
        }
        self
    }

    /// Sets the right of all routes so far that have none of their own.
    pub(super) fn all_need(mut self, right: Right) -> Self {
        let others = self.routes.iter_mut().filter(|route| !route.has_own_right);
        others.for_each(|route| route.endpoint.right = right);
        self
    }

    /// Describes a query parameter of the route added last.
    pub(super) fn query(self, name: &'static str, meaning: &'static str) -> Self {
        self.describe(|endpoint| endpoint.query.push((name, meaning)))
    }

    /// Gives an example of the JSON body of the route added last.
    pub(super) fn body(self, example: &'static str) -> Self {
        self.describe(|endpoint| endpoint.body = Some(example))
    }

    /// Adds routes of Pulsar that are refused, with the reason.
    pub(super) fn refuse(mut self, verbs: &[Verb], path: &str, reason: &'static str) -> Self {
        for verb in verbs {
            let refuse = move || async move { Refusal::not_implemented(reason) };
            self = self.add(*verb, path, "Not offered", refuse);
            self = self.describe(|endpoint| endpoint.refusal = Some(reason));
        }
        self
    }

    /// Refuses several paths below one.
    pub(super) fn refuse_below(
        mut self,
        verbs: &[Verb],
        base: &str,
        names: &[&str],
        reason: &'static str,
    ) -> Self {
        for name in names {
            self = self.refuse(verbs, &format!("{base}/{name}"), reason);
        }
        self
    }

    /// Adds the routes of another table.
    pub(super) fn merge(mut self, other: Self) -> Self {
        self.routes.extend(other.routes);
        self
    }

    /// Adds routes about topics, with paths below `/admin/v2/{domain}`.
    pub(super) fn merge_topics(self, topics: Self) -> Self {
        self.merge_with(TOPICS, None, topics)
    }

    /// Adds routes about persistent topics, with paths below `prefix`.
    pub(super) fn merge_below(self, prefix: &str, topics: Self) -> Self {
        self.merge_with(prefix, Some(Domain::Persistent), topics)
    }

    fn merge_with(mut self, prefix: &str, domain: Option<Domain>, mut topics: Self) -> Self {
        for route in &mut topics.routes {
            route.endpoint.path.insert_str(0, prefix);
            route.domain = domain;
        }
        self.routes.append(&mut topics.routes);
        self
    }

    /// Replaces all handlers by one that does nothing.
    #[cfg(test)]
    pub(super) fn without_handlers(mut self) -> Self {
        for route in &mut self.routes {
            let filter =
                MethodFilter::try_from(route.endpoint.method.parse::<http::Method>().unwrap());
            route.handler = on(filter.unwrap(), || async {});
        }
        self
    }

    /// Returns the descriptions of all routes.
    pub(super) fn endpoints(&self) -> Vec<Endpoint> {
        self.routes.iter().map(|route| route.endpoint.clone()).collect()
    }

    /// Returns the router. If access control is on, it checks each request before its handler runs.
    pub(super) fn router(self, state: &Arc<AdminState>) -> Router<Arc<AdminState>> {
        let mut router = Router::new();
        for Route { endpoint: Endpoint { path, right, .. }, mut handler, domain, .. } in self.routes
        {
            if state.config.gate.is_enabled() && right != Right::Public {
                let check = from_fn_with_state((Arc::clone(state), right), access::check);
                handler = handler.route_layer(check);
            }
            let domains: &[Domain] = match (&domain, path.starts_with(TOPICS)) {
                (Some(domain), _) => std::slice::from_ref(domain),
                (None, true) => &[Domain::Persistent, Domain::NonPersistent],
                (None, false) => {
                    router = router.route(&path, handler);
                    continue;
                }
            };
            for domain in domains {
                // The check needs the domain, too.
                let handler = handler.clone().route_layer(Extension(*domain));
                router = router.route(&path.replace("{domain}", domain.as_str()), handler);
            }
        }
        router
    }
}
