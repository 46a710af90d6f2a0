//! The start and the end of Kafka's clients in a run.

use super::clients::{Clients, Machine, SETUP_LIMIT, Stage};
use super::run_spec::Workload;
use super::workloads::{KAFKA_CLIENTS, KafkaStep, WorkloadContext};

impl<S: Stage> Clients<S> {
    pub(super) async fn start_kafka(&mut self) -> Result<(), String> {
        if !self.plan.workloads.contains(&Workload::Kafka) {
            return Ok(());
        }
        self.take_step(KafkaStep::Create).await?;
        for (number, client) in (0..).zip(KAFKA_CLIENTS) {
            let machine = if number % 2 == 0 { Machine::Producers } else { Machine::Consumers };
            let context = self.context(machine, &self.stop_publishing);
            self.tasks.push(self.spawn(machine, "kafka client", client.run(context, number)));
        }
        Ok(())
    }

    /// Checks that groups, fetches and transactions work again, and reads the partitions.
    pub(super) async fn finish_kafka(&mut self) -> Result<(), String> {
        if self.plan.workloads.contains(&Workload::Kafka) {
            for step in [KafkaStep::Rejoin, KafkaStep::Wake, KafkaStep::CopyRest, KafkaStep::Read] {
                self.take_step(step).await?;
            }
        }
        Ok(())
    }

    async fn take_step(&mut self, step: KafkaStep) -> Result<(), String> {
        let until = self.stage.now() + SETUP_LIMIT;
        let attempt = |context: WorkloadContext| step.take(context);
        let done = self.until_done("kafka step", until, attempt).await;
        done.map_err(|why| {
            format!("Kafka's step {step:?}: {}", why.as_deref().unwrap_or("timed out"))
        })
    }
}
