//! Splits and merges bundles. Any broker changes the division; the owners of the sources then release
//! them, and the heirs get owners without waiting for a client.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;

use super::bundle::{Bundle, topic_hash};
use super::division::{Division, Reshape};
use super::division_record::change_division;
use super::handle::{Lookup, Ownership};
use super::load::LoadFigures;
use super::record::OwnershipRecord;
use super::reshaper::{Reshaper, Verdict, balance_point};
use crate::broker::config::BrokerConfig;
use crate::broker::error::BrokerError;
use crate::domain::FormatLevel;
use crate::reached;

/// The owners that a source may still get from brokers that have not seen the change yet.
const LATE_EPOCHS: u64 = 100;

impl Ownership {
    fn broker_config(&self) -> &BrokerConfig {
        &self.topics.context().config
    }

    /// Changes the division of a namespace. After an error of metadata it may be changed or not.
    pub(in crate::broker) async fn reshape(&self, reshape: &Reshape) -> Result<(), BrokerError> {
        if self.broker_config().formats.writes < FormatLevel::Seven {
            let rule = "bundles are split and merged from format level 7 on".to_owned();
            return Err(BrokerError::NotAllowed(rule));
        }
        let (Reshape::Split { bundle, .. } | Reshape::Merge(bundle)) = reshape;
        let namespace = &bundle.namespace;
        let sources = self.namespaces.read(namespace).await?.0.sources_of(reshape)?;
        let mut epoch = 0;
        for source in &sources {
            let record = OwnershipRecord::load(&self.metadata, source).await?;
            epoch = record.map_or(epoch, |record| record.epoch.max(epoch));
        }
        let changed = change_division(&self.metadata, namespace, |division| {
            if division.sources_of(reshape)? != sources {
                return Err(BrokerError::NotReady(format!(
                    "the bundle after {bundle} has changed"
                )));
            }
            division.reshape(reshape, epoch + LATE_EPOCHS)
        })
        .await;
        self.namespaces.forget(namespace);
        changed?.ok_or_else(|| BrokerError::NamespaceNotFound(namespace.clone()))??;
        match reshape {
            Reshape::Split { at, is_automatic, .. } => {
                let at: Vec<_> = at.iter().map(|hash| format!("{hash:#010x}")).collect();
                tracing::info!(%bundle, at = at.join(","), is_automatic, "bundle split");
            }
            Reshape::Merge(_) => tracing::info!(%bundle, "bundle merged with the next one"),
        }
        Ok(())
    }

    /// Keeps this broker's bundles in line with the divisions: after each change, and again at intervals.
    pub(super) async fn follow_divisions(self: Arc<Self>) {
        loop {
            let changed = self.namespaces.changed();
            let round = async {
                let acquired = self.topics.acquired();
                join_all(acquired.iter().map(|bundle| self.release_if_replaced(bundle))).await;
                self.take_heirs().await;
                self.runtime.clock.sleep(self.broker_config().trim_interval).await;
            };
            // A release or takeover goes on if the round is dropped.
            tokio::select! {
                biased;
                () = changed => {}
                () = Box::pin(round) => {}
            }
        }
    }

    async fn release_if_replaced(&self, bundle: &Bundle) {
        let division = self.namespaces.division(&bundle.namespace).await;
        if division.is_ok_and(|division| !division.has(bundle))
            && let Err(error) = self.release(bundle).await
        {
            tracing::info!(%bundle, %error, "replaced bundle not released; will retry");
        }
    }

    /// Takes the heirs for which this broker is the right one, and their logs.
    async fn take_heirs(&self) {
        let take = |heir: Bundle| async move {
            let taken = match self.locate_bundle(heir.clone(), false).await {
                Ok(Lookup::Local) => self.topics.log(&heir).await.map(drop),
                located => located.map(drop),
            };
            if let Err(error) = taken {
                tracing::info!(bundle = %heir, %error, "new bundle not taken; will retry");
            }
        };
        for namespace in self.namespaces.unsettled() {
            if let Ok(division) = self.namespaces.division(&namespace).await {
                let heirs: Vec<Bundle> = division.heirs().collect();
                join_all(heirs.into_iter().map(take)).await;
            }
        }
    }

    /// Splits this broker's bundles that have too many topics or too much traffic, and undoes that when
    /// both halves have become light.
    pub(super) async fn reshape_by_load(self: Arc<Self>) {
        let (config, mut reshaper) = (self.broker_config(), Reshaper::default());
        if config.formats.writes < FormatLevel::Seven {
            return;
        }
        loop {
            self.runtime.clock.sleep(config.ownership.shedding_interval).await;
            let rates: BTreeMap<_, _> = self.meter.lock().bundles().into_iter().collect();
            let loads = self.topics.logs().into_iter().map(|(bundle, log)| {
                let rates = rates.get(&bundle).copied().unwrap_or_default();
                (bundle, LoadFigures { topics: log.topics(), ..rates })
            });
            let loads = loads.collect();
            for (bundle, verdict) in reshaper.round(&config.sharing, loads) {
                if let Err(error) = Box::pin(self.follow_verdict(&bundle, verdict)).await {
                    tracing::info!(%bundle, %error, "bundle not split or merged; will retry");
                }
            }
        }
    }

    async fn follow_verdict(&self, bundle: &Bundle, verdict: Verdict) -> Result<(), BrokerError> {
        let (namespace, is_light) = (&bundle.namespace, verdict == Verdict::Light);
        let Ok(known) = self.namespaces.division(namespace).await else { return Ok(()) };
        let mut wanted = (*known).clone();
        if wanted.set_light(bundle, is_light).is_some() || wanted != *known {
            let mark = |division: &mut Division| division.set_light(bundle, is_light);
            if let Some(merge) = change_division(&self.metadata, namespace, mark).await?.flatten() {
                reached!("ownership: light bundles are merged");
                return self.reshape(&merge).await;
            }
        }
        let at = match verdict {
            Verdict::Large => Some(bundle.middle()),
            // A single broker serves both halves as it serves the whole.
            Verdict::Busy if self.brokers().await?.len() > 1 => {
                let topics = self.topics.volumes(bundle).into_iter();
                balance_point(topics.map(|(name, volume)| (topic_hash(&name), volume)).collect())
            }
            Verdict::Busy | Verdict::Light | Verdict::Usual => None,
        };
        let Some(at) = at else { return Ok(()) };
        let split = Reshape::Split { bundle: bundle.clone(), at: vec![at], is_automatic: true };
        if known.sources_of(&split).is_err() {
            return Ok(());
        }
        reached!("ownership: a bundle is split by load");
        self.reshape(&split).await
    }
}
