//! Large reads leave room for the journal, but stay faster than it.

use super::*;
use crate::runtime::sim::{World, WorldSettings};

/// Returns the time that a read of 2 MB takes while each of some producers adds so many entries at once.
fn read_time(producers: u64, entries: i64) -> Duration {
    World::run(1, WorldSettings::default(), move |world| async move {
        let runtime = world.create_node("bookie", "bookie").runtime();
        let config = BookieConfig {
            journal_file_bytes: 8 << 20,
            write_cache_bytes: 8 << 20,
            free_space_low_bytes: 0,
            ..BookieConfig::below(Path::new("/data"))
        };
        let directory = Arc::new(Presences::default());
        let bookie = Bookie::start(runtime.clone(), config, directory).await.unwrap();
        add(&bookie, batch(1, 0..2000, 1000)).await.unwrap();
        bookie.checkpoint().await.unwrap();
        for ledger in 2..2 + producers {
            let bookie = bookie.clone();
            runtime.tasks.detach("producer", async move {
                for first in (0..100).map(|round| round * entries) {
                    add(&bookie, batch(ledger, first..first + entries, 1000)).await.unwrap();
                }
            });
        }
        world.sleep(Duration::from_millis(5)).await;
        let began = runtime.clock.now();
        assert_eq!(read_ids(&bookie, 1, 0).await.unwrap().len(), 2000);
        runtime.clock.now().since(began)
    })
}

#[test]
fn a_large_read_pauses_for_slow_producers_and_outruns_fast_ones() {
    let (alone, slow, fast) = (read_time(0, 0), read_time(2, 1), read_time(2, 100));
    assert!(alone < Duration::from_millis(1), "{alone:?}");
    assert!(slow > Duration::from_millis(8), "{slow:?}");
    assert!(fast < slow / 2, "{fast:?} against {slow:?}");
}
